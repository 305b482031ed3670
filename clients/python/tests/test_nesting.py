"""A request for a lock that its own thread holds."""

import asyncio
import contextlib
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import locksidecar
from support import TIMEOUT, eventually, run_program, states

locks = locksidecar.Client()


@contextlib.contextmanager
def wrapped(key):
    with locks.lock(key, wait=TIMEOUT) as lock:
        yield lock


@contextlib.asynccontextmanager
async def wrapped_async(key):
    async with locks.lock(key, wait=TIMEOUT) as lock:
        yield lock


def await_waiter(key):
    eventually("a request waits", lambda: "waiting" in states(key))


class ThreadsTest(unittest.TestCase):
    def assert_fails(self, key, **options):
        with self.assertRaisesRegex(locksidecar.LockHeld, "not reentrant") as caught:
            with locksidecar.Client().lock(key, wait=TIMEOUT, **options):
                pass
        self.assertEqual(caught.exception.code, "held")  # not wait_timeout
        return caught.exception

    def test_inner_block_fails_and_outer_keeps_the_lock(self):
        with locks.lock(self.id(), note="outer") as lock:
            self.assertEqual(self.assert_fails(self.id()).holder.note, "outer")
            self.assertTrue(lock.held())

    def test_through_the_applications_context_manager(self):
        with wrapped(self.id()):
            with self.assertRaisesRegex(locksidecar.LockHeld, "not reentrant"), wrapped(self.id()):
                pass

    def test_inside_lead_once_and_a_decorator(self):
        locks.lead(self.id(), lambda lock: self.assert_fails(lock.key))
        locks.lock(self.id())(self.assert_fails)(self.id())
        with self.assertRaisesRegex(locksidecar.LockHeld, "not reentrant"):
            locks.once(self.id(), "a@b", lambda _: locks.once(self.id(), "a@b", print, wait=TIMEOUT))

    def test_semaphore_and_shared_lock_fail_only_without_room(self):
        with locks.lock(self.id(), limit=2), locks.lock(self.id(), limit=3):
            self.assert_fails(self.id(), limit=3)
        with locks.lock(self.id(), shared=True), locks.lock(self.id(), shared=True):
            self.assert_fails(self.id())

    def test_waits_for_another_threads_permit(self):
        entered = threading.Event()

        def hold_until_awaited():
            with locks.lock(self.id(), limit=2):
                entered.set()
                await_waiter(self.id())

        threading.Thread(target=hold_until_awaited).start()
        entered.wait(TIMEOUT)
        with locks.lock(self.id(), limit=2), locks.lock(self.id(), limit=2, wait=TIMEOUT) as lock:
            self.assertTrue(lock.held())

    def test_waits_for_a_lock_that_another_thread_releases(self):
        """FastAPI enters and leaves a dependency on any threads of a pool."""
        self.enterContext(mock.patch("locksidecar._block._warned_of_nesting", False))
        self.enterContext(mock.patch("locksidecar._transport.FIRST_SILENCE", TIMEOUT))
        first, second = wrapped(self.id()), wrapped(self.id())
        with ThreadPoolExecutor(1) as pool, self.assertNoLogs("locksidecar"):
            pool.submit(first.__enter__).result()
            entering = pool.submit(second.__enter__)
            await_waiter(self.id())
            first.__exit__(None, None, None)
            self.assertTrue(entering.result().held())
            second.__exit__(None, None, None)

    def test_nested_reader_behind_a_writer_warns_while_it_waits(self):
        self.enterContext(mock.patch("locksidecar._block._warned_of_nesting", False))
        with ThreadPoolExecutor() as pool, locks.lock(self.id(), shared=True):
            with mock.patch("locksidecar._transport.FIRST_SILENCE", TIMEOUT), self.assertNoLogs("locksidecar"):
                locks.lock(self.id(), shared=True)(lambda: None)()

            pool.submit(locks.lock(self.id())(lambda: None))
            await_waiter(self.id())
            with mock.patch("locksidecar._block.log.warning", side_effect=KeyboardInterrupt) as warning:
                started_at = time.monotonic()
                with self.assertRaises(KeyboardInterrupt), locks.lock(self.id(), shared=True, wait=TIMEOUT):
                    pass
            self.assertLess(time.monotonic() - started_at, TIMEOUT)
            self.assertIn(self.id(), warning.call_args.args)

    def test_short_wait_for_a_lock_without_a_with_statement_warns_once(self):
        self.enterContext(mock.patch("locksidecar._block._warned_of_nesting", False))
        with contextlib.ExitStack() as stack, self.assertLogs("locksidecar") as logs:
            for _ in range(3):
                with contextlib.suppress(locksidecar.LockHeld):
                    stack.enter_context(locks.lock(self.id(), wait=0.05))
        self.assertEqual([record.args for record in logs.records], [(self.id(),)])

    def test_greenlets_queue_and_fail_only_for_themselves(self):
        program = """
import sys
if sys.argv[2] == "import first":  # as gunicorn --preload does
    import locksidecar
import gevent.monkey
gevent.monkey.patch_all()
import locksidecar
locks = locksidecar.Client()

def work():
    with locks.lock(sys.argv[1], wait=60) as lock:
        gevent.sleep(0.01)
        try:
            with locks.lock(sys.argv[1], wait=60):
                pass
        except locksidecar.LockHeld as error:
            return "not reentrant" in str(error) and lock.held()

print([greenlet.get() for greenlet in [gevent.spawn(work) for _ in range(3)]])
"""
        for order in ("patch first", "import first"):
            self.assertEqual(run_program(self, program, self.id(), order), "[True, True, True]")


class AsyncioTest(unittest.IsolatedAsyncioTestCase):
    async def test_inner_block_fails(self):
        for outer in (locks.lock, wrapped_async):
            async with outer(self.id()):
                with self.assertRaisesRegex(locksidecar.LockHeld, "not reentrant"):
                    async with wrapped_async(self.id()):
                        pass

    async def test_task_that_the_holder_has_started_queues(self):
        async def enter():
            async with wrapped_async(self.id()) as lock:
                return lock.held()

        with self.assertNoLogs("locksidecar"):
            async with locks.lock(self.id()):
                waiter = asyncio.create_task(enter())
                await asyncio.to_thread(await_waiter, self.id())
            self.assertTrue(await waiter)

    async def test_request_does_not_check_the_locks_of_other_tasks(self):
        """Each check can read a socket, so a semaphore would slow with each holder."""

        async def enter():
            async with locks.lock(self.id(), limit=2, wait=TIMEOUT):
                pass

        async with locks.lock(self.id(), limit=2) as lock:
            with mock.patch.object(lock._grant, "held") as held:
                await asyncio.create_task(enter())
            held.assert_not_called()

    async def test_wait_that_blocks_the_holders_event_loop_fails(self):
        async def enter():
            with wrapped(self.id()):
                pass

        async with locks.lock(self.id()):
            with self.assertRaisesRegex(locksidecar.LockHeld, "not reentrant"):
                await asyncio.create_task(enter())
