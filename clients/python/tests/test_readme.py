"""Runs each code block of the README."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from support import TIMEOUT, run_program

README = (Path(__file__).parent.parent / "README.md").read_text()
LOCK, LEAD, TRANSACTION, UNIT_TEST, FIXTURE = re.findall(r"```python\n(.*?)```", README, re.DOTALL)


class ReadmeTest(unittest.TestCase):
    def test_lock_and_lead(self):
        names = {"save": mock.Mock(), "order": None, "start_due_jobs": mock.Mock(side_effect=SystemExit)}
        with self.assertRaises(SystemExit):
            exec(LOCK + LEAD, names)
        self.assertGreater(names["save"].call_args.kwargs["fence"], 0)

    def test_django_commits_before_the_record(self):
        """The first delivery fails after once has returned, and the second is skipped."""
        program = """
import sys, django, locksidecar
from django.conf import settings
settings.configure(ROOT_URLCONF=__name__, SECRET_KEY="test", ALLOWED_HOSTS=["*"], DATABASES={
    "default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "ATOMIC_REQUESTS": True}})
django.setup()
from django.db import connection, transaction
from django.test import Client
from django.urls import path
locks = locksidecar.Client()

def create_invoice(request):
    connection.cursor().execute("INSERT INTO invoices VALUES (1)")

def HttpResponse():
    raise ConnectionError("a later step has failed")

exec(sys.argv[1])
urlpatterns = [path("<message_id>", webhook)]
connection.cursor().execute("CREATE TABLE invoices (id INT)")
statuses = [Client(raise_request_exception=False).post("/42").status_code for _ in range(2)]
print(statuses, connection.cursor().execute("SELECT count(*) FROM invoices").fetchone()[0])
"""
        self.assertEqual(run_program(self, program, TRANSACTION), "[500, 500] 1")

    def test_tests_pass_without_a_running_sidecar(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "test_shop.py").write_text(UNIT_TEST + FIXTURE)
        env = {name: value for name, value in os.environ.items() if name != "LOCKSIDECAR_URL"}
        command = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]
        result = subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, timeout=TIMEOUT)
        self.assertIn("2 passed", result.stdout, result.stderr)
        self.assertEqual(result.returncode, 0)
