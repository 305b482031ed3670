"""A scheduled task beside Flask. This is wsgi.py.

An exiting worker waits for its run, and serves no requests meanwhile, so a reload can stall the site.
During that wait, concurrent.futures accepts no new work.
If a run takes more than a few seconds, make it a command for locksidecar schedule.

Set this before you initialize Flask-SQLAlchemy, or a restart of the database wastes an attempt in each worker:

    app.config["SQLALCHEMY_ENGINE_OPTIONS"] = {"pool_pre_ping": True}
"""

import threading
from datetime import datetime

import locksidecar
from shop import app  # replace with your application

application = app


def report(lock: locksidecar.Lock, tick: datetime) -> None:
    # Flask-SQLAlchemy discards its session when the context ends, so commit inside it.
    with app.app_context():
        print("reporting for", tick)  # replace with your work


def schedule_report() -> None:
    locksidecar.Client().schedule("nightly-report", "CRON_TZ=Europe/Berlin 0 3 * * *", report)


threading.Thread(target=schedule_report, daemon=True).start()
