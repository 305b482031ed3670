"""A scheduled task beside Django. Add this at the end of wsgi.py, after the application has been created.

An exiting worker waits for its run, and serves no requests meanwhile, so a reload can stall the site.
During that wait, concurrent.futures accepts no new work.
If a run takes more than a few seconds, make it a management command for locksidecar schedule.
"""

import threading
from datetime import datetime

import django.db
import locksidecar


def report(lock: locksidecar.Lock, tick: datetime) -> None:
    try:
        print("reporting for", tick)  # replace with your work
    finally:
        # Django replaces a broken connection only around a request. Close it after each step of a leader too.
        django.db.connections.close_all()


def schedule_report() -> None:
    locksidecar.Client().schedule("nightly-report", "CRON_TZ=Europe/Berlin 0 3 * * *", report)


threading.Thread(target=schedule_report, daemon=True).start()
