"""A plain with statement that waits on the thread of an event loop."""

import asyncio
import contextlib
import socket
import unittest
from unittest import mock

import locksidecar
from locksidecar import _process
from support import TIMEOUT, send, start_sidecar

locks = locksidecar.Client()

LONG = 0.2  # stands for the 2 s after which a wait is long


def wait_in_vain(key, seconds, client=locks):
    with contextlib.suppress(locksidecar.LockHeld), client.lock(key, wait=seconds):
        raise AssertionError("the lock was free")


class BlockedLoopTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.enterContext(mock.patch.object(_process.current(), "warned_of_blocking", False))
        send("POST", "/locks/" + self.id())

    def shorten_long_wait(self):
        self.enterContext(mock.patch("locksidecar._block.LONG_WAIT", LONG))

    def assert_one_warning(self, logs):
        (warning,) = [line for line in logs.output if "async with" in line]
        self.assertIn(self.id(), warning)

    async def test_warns_while_it_waits(self):
        """This sidecar allows the whole wait in one request."""
        _, url = start_sidecar(self)
        send("POST", "/locks/report", url)
        with mock.patch("locksidecar._block.log.warning", side_effect=lambda *_: send("DELETE", "/locks/report", url)):
            with locksidecar.Client(url).lock("report", wait=TIMEOUT) as lock:
                self.assertTrue(lock.held())

    async def test_long_waits_warn_once(self):
        self.shorten_long_wait()
        with self.assertLogs("locksidecar") as logs:
            for client in (locks, locksidecar.Client()):
                wait_in_vain(self.id(), 2 * LONG, client)
        self.assert_one_warning(logs)

    async def test_wait_through_an_outage_warns(self):
        self.shorten_long_wait()
        with socket.socket() as closed, self.assertLogs("locksidecar") as logs:
            closed.bind(("127.0.0.1", 0))
            with self.assertRaises(locksidecar.Unavailable):
                wait_in_vain(self.id(), 2 * LONG, locksidecar.Client(f"http://127.0.0.1:{closed.getsockname()[1]}"))
        self.assert_one_warning(logs)

    async def test_short_wait_is_silent(self):
        with self.assertNoLogs("locksidecar"):
            wait_in_vain(self.id(), 0)
            wait_in_vain(self.id(), 0.05)

    async def test_wait_that_blocks_no_loop_is_silent(self):
        self.shorten_long_wait()
        with self.assertNoLogs("locksidecar"):
            await asyncio.to_thread(wait_in_vain, self.id(), 2 * LONG)
            with self.assertRaises(locksidecar.LockHeld):
                async with locks.lock(self.id(), wait=2 * LONG):
                    pass
