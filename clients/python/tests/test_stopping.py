"""Takes the usual ways to stop work through a loss, and then through a shutdown."""

import asyncio
import contextlib
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import locksidecar
from support import TIMEOUT, eventually, run_program, send, states

locks = locksidecar.Client()


def revoke(lock):
    send("DELETE", f"/locks/{lock.key}?force=true")


async def poll(lock):
    while lock.held():
        await asyncio.sleep(0.01)


async def raise_error(lock):
    await lock.lost.wait()
    raise KeyError()


async def cancel_at_loss(lock, task):
    await lock.lost.wait()
    task.cancel()


async def cancel_and_await(lock):
    task = asyncio.create_task(asyncio.sleep(TIMEOUT))
    await cancel_at_loss(lock, task)
    await task


async def cancel_in_group(lock):
    async with asyncio.TaskGroup() as group:
        await cancel_at_loss(lock, group.create_task(asyncio.sleep(TIMEOUT)))


async def fail_group(lock):
    async with asyncio.TaskGroup() as group:
        group.create_task(raise_error(lock))


async def cancel_own_task(lock):
    await asyncio.gather(cancel_at_loss(lock, asyncio.current_task()), asyncio.sleep(TIMEOUT))


def lead(key, work):
    return locks.lead_async(key, work)


def schedule(key, work):
    return locks.schedule_async(key, "@every 1s", work)


class AsyncioTest(unittest.IsolatedAsyncioTestCase):
    async def test_ways_to_stop(self):
        for way in (poll, raise_error, cancel_and_await, cancel_in_group, fail_group, cancel_own_task):
            for call in (lead, schedule):
                if (call, way) != (lead, cancel_own_task):
                    with self.subTest(call=call.__name__, way=way.__name__):
                        await self.lose_and_shut_down(call, way)

    async def lose_and_shut_down(self, call, way):
        key = f"{call.__name__}/{way.__name__}"
        terms = []
        again = asyncio.Future()

        async def work(lock, tick=None):
            with contextlib.suppress(TimeoutError):  # must still work after the first term
                async with asyncio.timeout(0):
                    await asyncio.sleep(TIMEOUT)
            terms.append(lock)
            if len(terms) == 1:
                revoke(lock)
            else:
                again.set_result(None)
            await way(lock)

        task = asyncio.create_task(call(key, work))
        await asyncio.wait([task, again], timeout=TIMEOUT, return_when=asyncio.FIRST_COMPLETED)
        self.assertEqual(len(terms), 2, task)

        with self.assertNoLogs("locksidecar"):
            task.cancel()
            await asyncio.wait([task], timeout=TIMEOUT)
        self.assertTrue(task.cancelled(), task)
        async with locks.lock(key, wait=TIMEOUT):
            pass

    async def test_lead_warns_if_its_own_task_is_canceled_after_a_loss(self):
        async def waits(lock):
            revoke(lock)
            await cancel_own_task(lock)

        async def returns_first(lock):
            self.watcher = asyncio.create_task(cancel_at_loss(lock, asyncio.current_task()))
            revoke(lock)
            eventually("the lock is lost", lambda: not lock.held())

        for work in (waits, returns_first):
            with self.subTest(work.__name__):
                with self.assertLogs("locksidecar", "WARNING") as logs, self.assertRaises(asyncio.CancelledError):
                    await asyncio.create_task(lead(self.id(), work))
                self.assertEqual(len(logs.records), 1, logs.output)

    async def test_canceled_inner_task_ends_lead_without_a_loss(self):
        async def work(lock):
            task = asyncio.create_task(lock.lost.wait())
            task.cancel()
            await task

        with self.assertNoLogs("locksidecar"), self.assertRaises(asyncio.CancelledError):
            await asyncio.create_task(lead(self.id(), work))
        self.assertNotIn("held", states(self.id()))


class ThreadsTest(unittest.TestCase):
    def lead_and_lose(self, stop):
        def work(lock):
            revoke(lock)
            lock.lost.wait()
            stop()

        locks.lead(self.id(), work)

    def test_canceled_event_loop_of_the_work_ends_lead_with_a_warning(self):
        """That can be the program's shutdown."""

        async def cancel():
            asyncio.current_task().cancel()

        with self.assertLogs("locksidecar", "WARNING"), self.assertRaises(asyncio.CancelledError):
            self.lead_and_lose(lambda: asyncio.run(cancel()))

    def test_exit_is_logged_if_it_ends_only_a_thread(self):
        with self.assertNoLogs("locksidecar"), self.assertRaises(SystemExit):
            self.lead_and_lose(sys.exit)
        with self.assertLogs("locksidecar", "WARNING"), self.assertRaises(SystemExit), ThreadPoolExecutor() as threads:
            threads.submit(self.lead_and_lose, sys.exit).result()

    def test_greenlet_that_is_killed_after_a_loss_is_logged(self):
        program = """
import gevent.monkey
gevent.monkey.patch_all()
import sys, locksidecar, support
sys.stderr = sys.stdout

def work(lock, tick=None):
    support.send("DELETE", f"/locks/{lock.key}?force=true")
    lock.lost.wait()
    gevent.spawn(gevent.getcurrent().kill)
    gevent.sleep(support.TIMEOUT)

gevent.spawn(locksidecar.Client().lead, "killed", work).join()
gevent.spawn(locksidecar.Client().schedule, "killed", "@every 1s", work).join()
"""
        output = run_program(self, program)
        self.assertIn("the leader of 'killed' has ended", output)
        self.assertIn("schedule 'killed' has ended", output)
