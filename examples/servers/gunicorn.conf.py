"""gunicorn's settings for a wsgi.py that starts a schedule. Each worker is a replica."""

wsgi_app = "wsgi"
workers = 2

# Start the thread in each worker, not in the master process.
preload_app = False

# Set both above your longest run, in seconds.
timeout = 600
graceful_timeout = 600
