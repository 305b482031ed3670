"""The threads that read the events of locks."""

import os
import queue
import threading
import unittest

from locksidecar._threads import Job
from support import TIMEOUT, run_program


def thread_of_a_job():
    threads = queue.SimpleQueue()
    Job(lambda: threads.put(threading.current_thread())).wait(TIMEOUT)
    return threads.get_nowait()


class JobTest(unittest.TestCase):
    def test_thread_is_reused(self):
        self.assertLess(len({thread_of_a_job() for _ in range(100)}), 50)

    def test_idle_thread_ends(self):
        thread = thread_of_a_job()
        thread.join(TIMEOUT)
        self.assertFalse(thread.is_alive())
        self.assertIsNot(thread_of_a_job(), thread)

    def test_job_does_not_wait_for_another(self):
        thread_of_a_job()
        all_running = threading.Barrier(51, timeout=TIMEOUT)
        jobs = [Job(all_running.wait) for _ in range(50)]
        self.assertFalse(jobs[0].wait(0))

        all_running.wait()
        for job in jobs * 2:
            self.assertTrue(job.wait(TIMEOUT))

    def test_job_does_not_wait_for_itself(self):
        """The garbage collector can close a generator on the thread that reads its lock's events."""
        jobs, results = queue.SimpleQueue(), queue.SimpleQueue()
        jobs.put(Job(lambda: results.put(jobs.get().wait())))
        self.assertFalse(results.get(timeout=TIMEOUT))

    def test_forked_child_has_its_own_threads(self):
        thread_of_a_job()
        if child := os.fork():
            self.assertEqual(os.waitpid(child, 0)[1], 0, "the child's job did not run")
        else:
            os._exit(0 if Job(lambda: None).wait(TIMEOUT) else 1)


class UnavailableThreadsTest(unittest.TestCase):
    SHORTAGE = """
import contextlib, logging, sys, threading, locksidecar, support
from unittest import mock
sys.stderr = sys.stdout
start, starts = threading.Thread.start, []

def fail_three_times(thread):
    threading.stack_size(1 << 60 if len(starts) < 3 else 0)  # no system has that much memory
    starts.append(thread)
    start(thread)

threading.Thread.start = fail_three_times
"""

    def test_schedule_logs_a_shortage_once_and_continues(self):
        program = """
stop = threading.Event()
logging.getLogger("locksidecar").setLevel(logging.ERROR)  # omits the dropped ticks
support.send("POST", "/last-success/shortage?fencing_token=1&id=2020-01-01T00:00:00Z")  # makes a tick due
locksidecar.Client().schedule("shortage", "@yearly", lambda lock, tick: stop.set(), stop=stop, attempts=1)
"""
        want = "locksidecar: schedule 'shortage' cannot run, and keeps trying: can't start new thread"
        self.assertEqual(run_program(self, self.SHORTAGE + program), want)

    def test_wait_outlasts_a_shortage(self):
        program = """
support.send("POST", "/locks/taken")
with mock.patch("locksidecar._transport.FIRST_SILENCE", 0.01), contextlib.suppress(locksidecar.LockHeld):
    locksidecar.Client().lock("taken", wait=0.5).__enter__()
print(len(starts))
"""
        self.assertEqual(run_program(self, self.SHORTAGE + program), "1")

    def test_interpreter_exits_although_a_suspended_generator_holds_a_lock(self):
        program = """
import os, signal, sys, locksidecar
os.dup2(1, 2)
signal.alarm(30)

def export():
    with locksidecar.Client().lock(sys.argv[1]):
        yield "row"

rows = export()
print(next(rows))
"""
        self.assertEqual(run_program(self, program, self.id()), "row")
