"""Finished work is recorded, and unfinished work is not."""

import asyncio
import concurrent.futures
import ctypes
import signal
import time
import unittest
from unittest import mock

import locksidecar
from support import TIMEOUT, eventually, run_program, start_sidecar

locks = locksidecar.Client()

TTL = 6


class BlockedTest(unittest.TestCase):
    def test_blocked_event_loop_is_no_loss(self):
        async def work(lock):
            await asyncio.sleep(0.01)  # the reader starts to wait
            time.sleep(TTL)
            self.assertTrue(lock.held())
            await asyncio.sleep(0.01)  # the reader finds its timeout and the renewals together
            self.assertFalse(lock.lost.is_set())

        self.assertTrue(asyncio.run(locks.once_async(self.id(), "1", work, ttl=TTL)))
        self.assertFalse(locks.once(self.id(), "1", print))

    def test_keeping_the_gil_is_no_loss(self):
        def work(lock):
            ctypes.PyDLL(None).sleep(TTL)
            self.assertTrue(lock.held())

        self.assertTrue(locks.once(self.id(), "1", work, ttl=TTL))
        self.assertFalse(locks.once(self.id(), "1", print))


class EarlyDeadlineTest(unittest.TestCase):
    """The client's deadline passes while the sidecar still holds the lock."""

    def setUp(self):
        self.enterContext(mock.patch("locksidecar._grant.MAX_CATCH_UP_PAUSES", 0))

    def expire(self, lock):
        lock._grant._validity.deadline = 0
        self.assertFalse(lock._grant.held())

    def test_sidecar_decides_if_the_work_did_not_notice(self):
        self.assertTrue(locks.once(self.id(), "1", self.expire))
        self.assertFalse(locks.once(self.id(), "1", print))

    def test_work_that_was_told_to_stop_is_not_recorded(self):
        for notice in (lambda lock: lock.held(), lambda lock: lock.lost.is_set()):
            with self.assertRaises(locksidecar.LockLost):
                locks.once(self.id(), "1", lambda lock: (self.expire(lock), notice(lock)), wait=TIMEOUT)
        self.assertTrue(locks.once(self.id(), "1", lambda lock: None, wait=TIMEOUT))

    def test_hung_sidecar_is_a_loss(self):
        sidecar, url = start_sidecar(self)
        self.enterContext(mock.patch("locksidecar._grant.RELEASE_TIMEOUT", 0.1))

        def work(lock):
            sidecar.send_signal(signal.SIGSTOP)
            eventually("the validity ends", lambda: not lock._grant.held())

        with self.assertRaises(locksidecar.LockLost):
            locksidecar.Client(url).once("k", "1", work, ttl=3, wait=TIMEOUT)


class FutureTest(unittest.TestCase):
    def test_unfinished_or_failed_future_is_not_recorded(self):
        pending, failed, succeeded = (concurrent.futures.Future() for _ in range(3))
        failed.set_exception(KeyError())
        succeeded.set_result(None)

        async def return_future(lock):
            return asyncio.Future()

        for future in (pending, failed):
            with self.assertRaisesRegex(TypeError, "future"):
                locks.once(self.id(), "1", lambda lock: future)
        with self.assertRaisesRegex(TypeError, "future"):
            asyncio.run(locks.once_async(self.id(), "1", return_future))
        self.assertTrue(locks.once(self.id(), "1", lambda lock: succeeded))


class PlainFunctionTest(unittest.TestCase):
    def test_async_methods_name_the_mistake(self):
        with self.assertRaisesRegex(TypeError, "async def"):
            asyncio.run(locks.once_async(self.id(), "1", lambda lock: None))
        with self.assertRaisesRegex(TypeError, "async def"):
            asyncio.run(locks.lead_async(self.id(), lambda lock: None))


class DescriptorsTest(unittest.TestCase):
    def test_record_needs_no_free_descriptor(self):
        """Another thread takes each descriptor that becomes free, and there is a token file to read."""
        program = """
import contextlib, os, resource, sys, tempfile, threading, locksidecar
token = tempfile.NamedTemporaryFile(buffering=0)
token.write(b"token")
os.environ["LOCKSIDECAR_API_TOKEN_FILE"] = token.name
locks = locksidecar.Client(os.environ["LOCKSIDECAR_URL"].replace("127.0.0.1", sys.argv[2]))
resource.setrlimit(resource.RLIMIT_NOFILE, (32, 32))
exhausted, returned = threading.Event(), threading.Event()

def take_descriptors():
    with contextlib.ExitStack() as taken:
        while not returned.is_set():
            try:
                taken.callback(os.close, os.dup(0))
            except OSError:
                exhausted.set()

def work(lock):
    while idle := locks._transport._take_idle():
        idle.close()
    threading.Thread(target=take_descriptors).start()
    exhausted.wait()

try:
    print(locks.once(sys.argv[1], sys.argv[2], work))
finally:
    returned.set()  # at exit, glibc needs a descriptor to end a daemon thread, or it aborts
"""
        for host in ("127.0.0.1", "localhost"):
            self.assertEqual(run_program(self, program, self.id(), host), "True")
            self.assertFalse(locks.once(self.id(), host, print))

    def test_more_calls_than_descriptors(self):
        program = """
import asyncio, resource, sys, locksidecar
resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
locks, runs = locksidecar.Client(), []

async def work(lock):
    runs.append(lock.key)
    await asyncio.sleep(0.05)

async def main():
    for _ in range(2):
        await asyncio.gather(*(locks.once_async(sys.argv[1], str(id), work) for id in range(100)))
    print(len(runs), len(set(runs)))

asyncio.run(main())
"""
        self.assertEqual(run_program(self, program, self.id()), "100 100")
