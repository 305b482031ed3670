"""The threads that read the events of locks."""

import os
import queue
import threading
import unittest

from locksidecar._threads import Job

TIMEOUT = 60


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

    def test_forked_child_has_its_own_threads(self):
        thread_of_a_job()
        if child := os.fork():
            self.assertEqual(os.waitpid(child, 0)[1], 0, "the child's job did not run")
        else:
            os._exit(0 if Job(lambda: None).wait(TIMEOUT) else 1)
