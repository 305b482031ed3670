"""Behavior that only the Python client has. test/clients starts the sidecar at LOCKSIDECAR_URL."""

import asyncio
import os
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import locksidecar
from support import TIMEOUT, start_sidecar, states

locks = locksidecar.Client()


class ThreadsTest(unittest.TestCase):
    def test_child_that_leaves_the_block_does_not_release(self):
        parent = os.getpid()
        child_is_correct = False
        try:
            with locks.lock(self.id()) as lock:
                if child := os.fork():
                    self.assertEqual(os.waitpid(child, 0)[1], 0, "the child held the lock, or could not take its own")
                    self.assertEqual(locks.holders(self.id()).holders[0].fencing_token, lock.fencing_token)
                else:
                    child_saw_loss = not lock.held() and lock.lost.is_set()
        except locksidecar.LockLost as error:
            if os.getpid() == parent:
                raise
            with locks.lock(self.id() + "/child", wait=0):
                child_is_correct = child_saw_loss and error.cause == "forked"
        finally:
            if os.getpid() != parent:
                os._exit(0 if child_is_correct else 1)

    def test_context_manager_cannot_be_shared(self):
        context = locks.lock(self.id(), shared=True)
        with context as lock:
            with self.assertRaisesRegex(RuntimeError, "only once"), context:
                pass
            self.assertTrue(lock.held())
        self.assertFalse(lock.held())
        self.assertFalse(lock.lost.is_set())

    def test_interrupt_after_the_grant_leaves_no_lock(self):
        with mock.patch("threading.Event", side_effect=KeyboardInterrupt):
            with self.assertRaises(KeyboardInterrupt), locks.lock(self.id(), ttl=3600):
                pass
        with locks.lock(self.id(), wait=30) as lock:
            self.assertTrue(lock.held())

    def test_wait_beyond_the_sidecars_limit_ends_with_the_holder(self):
        with locks.lock(self.id(), note="first"), ThreadPoolExecutor() as pool:
            error = pool.submit(locks.lock(self.id(), wait=1.5).__enter__).exception()
        self.assertIsInstance(error, locksidecar.LockHeld)
        self.assertEqual(error.holder.note, "first")

    def test_work_error_has_a_note_about_the_loss(self):
        with self.assertRaises(KeyError) as caught, locks.lock(self.id(), ttl=3, max_hold=3) as lock:
            lock.lost.wait(60)
            raise KeyError()
        self.assertIn("was lost", caught.exception.__notes__[0])

    def test_error_has_the_cause_shutdown(self):
        sidecar, url = start_sidecar(self)
        with self.assertRaises(locksidecar.LockLost) as caught, locksidecar.Client(url).lock("k", wait=TIMEOUT) as lock:
            sidecar.terminate()
            lock.lost.wait(TIMEOUT)
        self.assertEqual(caught.exception.cause, "shutdown")

    def test_coroutine_function_is_not_recorded_as_done(self):
        async def work(lock):
            pass

        with self.assertRaisesRegex(TypeError, "once_async"):
            locks.once(self.id(), "1", work)
        self.assertTrue(locks.once(self.id(), "1", lambda lock: None))

    def test_generator_function_is_not_recorded_as_done(self):
        def generator(lock):
            yield

        async def async_generator(lock):
            yield

        for work in (generator, async_generator):
            with self.assertRaisesRegex(TypeError, "generator"):
                locks.once(self.id(), "1", work)
        self.assertTrue(locks.once(self.id(), "1", lambda lock: None))

    def test_id_must_be_a_string(self):
        for run_id in (42, None):
            with self.assertRaisesRegex(locksidecar.InvalidRequest, "id must be a string"):
                locks.once(self.id(), run_id, lambda lock: None)

    def test_decorator_locks_each_call(self):
        @locks.lock(self.id(), wait=TIMEOUT)
        def add(a, *, b):
            self.assertEqual(states(self.id()).count("held"), 1)
            return a + b

        with ThreadPoolExecutor() as pool:
            self.assertEqual(list(pool.map(lambda a: add(a, b=1), range(3))), [1, 2, 3])
        self.assertEqual(add.__name__, "add")
        self.assertEqual(locks.holders(self.id()).state, "free")

    def test_decorator_rejects_work_that_would_run_later(self):
        def generator():
            yield

        with self.assertRaisesRegex(TypeError, "generator"):
            locks.lock(self.id())(generator)
        with self.assertRaisesRegex(TypeError, "coroutine"):
            locks.lock(self.id())(lambda: asyncio.sleep(0))()

    def test_lead_tells_the_work_before_the_release(self):
        seen = []

        def work(lock):
            tell = lock._grant._on_loss
            lock._grant._on_loss = lambda: (seen.extend(states(self.id())), tell())
            return lock

        lock = locks.lead(self.id(), work)
        self.assertEqual(seen, ["held"])
        self.assertTrue(lock.lost.is_set())
        self.assertFalse(lock.held())


class AsyncioTest(unittest.IsolatedAsyncioTestCase):
    async def test_cancellation_after_the_work_still_records_it(self):
        async def work(lock):
            asyncio.current_task().cancel()

        with self.assertRaises(asyncio.CancelledError):
            await asyncio.create_task(locks.once_async(self.id(), "1", work))
        self.assertFalse(await locks.once_async(self.id(), "1", work))

    async def test_decorator_locks_each_call(self):
        @locks.lock(self.id(), wait=TIMEOUT)
        async def get_token():
            return (await locks.holders_async(self.id())).holders[0].fencing_token

        self.assertEqual(len(set(await asyncio.gather(get_token(), get_token()))), 2)

    async def test_timeout_releases_the_lock(self):
        with self.assertRaises(TimeoutError):
            async with asyncio.timeout(None) as timeout, locks.lock(self.id(), ttl=3600):
                timeout.reschedule(0)
                await asyncio.Event().wait()
        self.assertEqual((await locks.holders_async(self.id())).state, "free")

    async def test_threads_and_tasks_share_a_client(self):
        def try_lock():
            with locks.lock(self.id(), wait=0) as lock:
                return lock.fencing_token

        first = await asyncio.to_thread(try_lock)
        async with locks.lock(self.id()) as lock:
            self.assertGreater(lock.fencing_token, first)
            with self.assertRaises(locksidecar.LockHeld):
                await asyncio.to_thread(try_lock)
