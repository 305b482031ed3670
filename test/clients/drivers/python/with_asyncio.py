"""The driver for asyncio."""

import asyncio
import os
import sys

import locksidecar
import protocol

locks = locksidecar.Client()


class Task:
    def __init__(self, name: str, command: str, fields: dict[str, str]) -> None:
        self.name = name
        self.command = command
        self.fields = fields
        self.messages: asyncio.Queue[str] = asyncio.Queue()
        self.running = asyncio.create_task(self.run())

    async def run(self) -> None:
        try:
            result = await self.call()
        except BaseException as error:
            protocol.write_error(self.name, error)
        else:
            protocol.write(self.name, "ended", **result)

    async def call(self) -> dict[str, str]:
        key = self.fields.get("key", "")
        options = protocol.options(self.command, self.fields)
        match self.command:
            case "lock":
                async with locks.lock(key, **options) as lock:
                    await self.block(lock)
            case "once":
                ran = await locks.once_async(key, self.fields["id"], self.block, **options)
                return {"ran": protocol.boolean(ran)}
            case "lead":
                await locks.lead_async(key, self.block, **options)
            case "holders":
                protocol.write_holders(self.name, await locks.holders_async(key))
            case "watch":
                async for state in locks.watch_async(key):
                    protocol.write_holders(self.name, state)
            case "cycles":
                for _ in range(int(self.fields["count"])):
                    async with locks.lock(key, wait=0):
                        pass
            case "spawn":
                protocol.spawn()
        return {}

    async def block(self, lock: locksidecar.AsyncLock) -> None:
        forwarding = asyncio.create_task(self.forward_loss(lock))
        if "background" in self.fields:
            self.background = asyncio.create_task(self.work_in_background(lock))
        protocol.write(self.name, "entered", token=lock.fencing_token)
        try:
            await self.obey(lock)
        except asyncio.CancelledError:
            protocol.write(self.name, "canceled")
            if self.command != "lead":
                await self.obey(lock)
            raise
        finally:
            forwarding.cancel()

    async def forward_loss(self, lock: locksidecar.AsyncLock) -> None:
        if "unwatched" not in self.fields:
            await lock.lost.wait()
            self.messages.put_nowait("lost")

    async def work_in_background(self, lock: locksidecar.AsyncLock) -> None:
        await lock.lost.wait()
        protocol.write(self.name, "stopped")

    async def obey(self, lock: locksidecar.AsyncLock) -> None:
        while (message := await self.messages.get()) != "leave":
            if message == "fail":
                raise protocol.WorkError()
            if message == "check":
                protocol.write(self.name, "checked", held=protocol.boolean(lock.held()))
            if message == "lost":
                protocol.write_lost(self.name, lock)
                if self.command == "lead":
                    return


async def main() -> None:
    commands = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    protocol.write("driver", "ready")

    tasks: dict[str, Task] = {}
    async for line in commands:
        name, command, fields = protocol.parse(line.decode())
        if command == "cancel":
            tasks[name].running.cancel()
        elif command in protocol.MESSAGES:
            tasks[name].messages.put_nowait(command)
        else:
            tasks[name] = Task(name, command, fields)
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main())
