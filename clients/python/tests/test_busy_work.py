"""Work that never lets the client's thread, task or greenlet run still learns of a loss."""

import asyncio
import ctypes
import os
import select
import signal
import sys
import threading
import time
import types
import unittest
from unittest import mock

import locksidecar
from support import TIMEOUT, eventually, run_program, send, start_sidecar

LONG_TTL = 3600  # the client's deadline cannot pass during a test


class ThreadsTest(unittest.TestCase):
    def setUp(self):
        self.sidecar, self.url = start_sidecar(self)
        self.addCleanup(sys.setswitchinterval, sys.getswitchinterval())
        sys.setswitchinterval(TIMEOUT)  # the reader runs only when the work releases the GIL

    def assert_lost_at_first_check(self, cause, end_lock):
        with self.assertRaises(locksidecar.LockLost) as caught:
            with locksidecar.Client(self.url).lock("k", wait=TIMEOUT, ttl=LONG_TTL) as lock:
                end_lock()
                lock._grant._next_peek = 0
                self.assertFalse(lock.held())
                self.assertTrue(lock.lost.is_set())
        self.assertEqual(caught.exception.cause, cause)

    def stop_sidecar_and_keep_the_gil(self, number):
        libc = ctypes.PyDLL(None)
        libc.kill(self.sidecar.pid, number)
        libc.waitid(os.P_PID, self.sidecar.pid, ctypes.create_string_buffer(128), os.WEXITED | os.WNOWAIT)

    def test_shutdown(self):
        self.assert_lost_at_first_check("shutdown", lambda: self.stop_sidecar_and_keep_the_gil(signal.SIGTERM))

    def test_crash_on_a_platform_without_poll(self):
        self.enterContext(mock.patch("locksidecar._sockets.select", types.SimpleNamespace(select=select.select)))
        self.assert_lost_at_first_check("disconnected", lambda: self.stop_sidecar_and_keep_the_gil(signal.SIGKILL))

    def test_other_thread_keeps_the_gil_during_the_check(self):
        """The reader has taken the event from the socket, and the first pause does not let it continue."""
        taken, may_continue = threading.Event(), threading.Event()
        self.addCleanup(may_continue.set)
        handle, now = locksidecar._grant.Grant._handle, locksidecar._grant.now
        pauses = []

        def handle_late(*arguments):
            taken.set()
            may_continue.wait(TIMEOUT)
            handle(*arguments)

        def pause(seconds):
            if pauses:
                may_continue.set()
                time.sleep(seconds)
            pauses.append(seconds)

        def revoke():
            send("DELETE", "/locks/k?force=true", self.url)
            self.assertTrue(taken.wait(TIMEOUT))

        self.enterContext(mock.patch("locksidecar._grant.Grant._handle", handle_late))
        self.enterContext(mock.patch("locksidecar._grant.time", types.SimpleNamespace(sleep=pause)))
        self.enterContext(mock.patch("locksidecar._grant.now", lambda: now() + (TIMEOUT if pauses else 0)))
        self.assert_lost_at_first_check("revoked", revoke)

    def test_frequent_checks_keep_the_gil_for_longer_than_a_thread_switch(self):
        with locksidecar.Client(self.url).lock("k", wait=TIMEOUT, ttl=LONG_TTL) as lock:
            start = locksidecar._grant.now()
            lock._grant._next_peek = 0
            with mock.patch("locksidecar._sockets.has_input", return_value=False) as peek:
                for elapsed in 0, 0.005, 0.01:
                    with mock.patch("locksidecar._grant.now", return_value=start + elapsed):
                        self.assertTrue(lock.held())
                    if elapsed == 0:
                        peek.assert_called()
                        peek.reset_mock()
            peek.assert_not_called()

    def test_check_without_events_does_not_pause(self):
        with locksidecar.Client(self.url).lock("k", wait=TIMEOUT, ttl=LONG_TTL) as lock:
            with mock.patch("locksidecar._grant.time") as clock:
                lock._grant._next_peek = 0
                self.assertTrue(lock.held())
            clock.sleep.assert_not_called()


class AsyncioTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.sidecar, self.url = start_sidecar(self)

    def await_event(self, lock):
        self.assertTrue(select.select([lock._grant._stream.sock], [], [], TIMEOUT)[0])

    async def assert_lost(self, cause, end_lock):
        with self.assertRaises(locksidecar.LockLost) as caught:
            async with locksidecar.Client(self.url).lock("k", wait=TIMEOUT, ttl=LONG_TTL) as lock:
                await asyncio.sleep(0)  # the reader starts to wait
                await end_lock(lock)
                eventually("the lock is not held", lambda: not lock.held())
                self.assertTrue(lock.lost.is_set())
        self.assertEqual(caught.exception.cause, cause)

    async def test_shutdown(self):
        async def shut_down(lock):
            self.sidecar.terminate()

        await self.assert_lost("shutdown", shut_down)

    async def test_crash_after_an_unread_event(self):
        async def drain_and_crash(lock):
            send("POST", "/drain", self.url)
            self.await_event(lock)
            self.sidecar.kill()

        await self.assert_lost("disconnected", drain_and_crash)

    async def test_event_that_the_loop_has_noticed_but_not_delivered(self):
        async def revoke_and_yield_twice(lock):
            send("DELETE", "/locks/k?force=true", self.url)
            self.await_event(lock)
            await asyncio.sleep(0)
            await asyncio.sleep(0)

        await self.assert_lost("revoked", revoke_and_yield_twice)

    async def test_drain_is_no_loss(self):
        async with locksidecar.Client(self.url).lock("k", wait=TIMEOUT, ttl=LONG_TTL) as lock:
            send("POST", "/drain", self.url)
            self.await_event(lock)
            lock._grant._next_peek = 0
            self.assertTrue(lock.held())


class GeventTest(unittest.TestCase):
    def test_shutdown(self):
        program = """
import gevent.monkey
gevent.monkey.patch_all()
import os, signal, sys, time, locksidecar
try:
    with locksidecar.Client(sys.argv[1]).lock("k", wait=60, ttl=3600) as lock:
        os.kill(int(sys.argv[2]), signal.SIGTERM)
        give_up_at = time.monotonic() + 60
        while lock.held():
            assert time.monotonic() < give_up_at
except locksidecar.LockLost as error:
    print(error.cause)
"""
        sidecar, url = start_sidecar(self)
        self.assertEqual(run_program(self, program, url, str(sidecar.pid)), "shutdown")
