"""One replica of a schedule, in an asyncio task."""

import asyncio
import sys
import threading
from contextlib import suppress
from datetime import datetime

import locksidecar
from replica_protocol import CRON, KEY, OPTIONS, WORK, commands, end_work, hang, write, write_entered

stop = asyncio.Event()
messages: asyncio.Queue[str] = asyncio.Queue()


async def work(lock: locksidecar.AsyncLock, tick: datetime) -> None:
    write_entered(lock, tick)
    if WORK:
        return hang() if WORK == "block" else await asyncio.to_thread(hang)
    message = asyncio.create_task(messages.get())
    lost = asyncio.create_task(lock.lost.wait())
    try:
        await asyncio.wait([message, lost], return_when=asyncio.FIRST_COMPLETED)
        end_work(message.result() if message.done() else "lost")
    finally:
        message.cancel()
        lost.cancel()


async def main() -> None:
    def handle(command: str) -> None:
        if command == "stop":
            stop.set()
            write("stopping")
        elif command == "cancel":
            schedule.cancel()
        else:
            messages.put_nowait(command)

    def read_commands() -> None:
        for command in commands():
            schedule.get_loop().call_soon_threadsafe(handle, command)

    write("ready")
    schedule = asyncio.create_task(locksidecar.Client().schedule_async(KEY, CRON, work, stop=stop, **OPTIONS))
    threading.Thread(target=read_commands, daemon=True).start()
    with suppress(asyncio.CancelledError):
        await schedule


try:
    asyncio.run(main())
except locksidecar.Error as error:
    sys.exit(str(error))
write("ended")
