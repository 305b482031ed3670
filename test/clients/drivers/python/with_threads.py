"""The driver for threads. The first task runs on the main thread, where SIGINT cancels it."""

import os
import queue
import signal
import sys
import threading

import locksidecar
import protocol

locks = locksidecar.Client()


class Task:
    def __init__(self, name: str, command: str, fields: dict[str, str]) -> None:
        self.name = name
        self.command = command
        self.fields = fields
        self.messages: queue.SimpleQueue[str] = queue.SimpleQueue()
        self.told_to_leave = False

    def send(self, message: str) -> None:
        if message == "leave":
            self.told_to_leave = True
        self.messages.put(message)

    def run(self) -> None:
        try:
            result = self.call()
        except BaseException as error:
            protocol.write_error(self.name, error)
        else:
            protocol.write(self.name, "ended", **result)

    def call(self) -> dict[str, str]:
        key = self.fields.get("key", "")
        options = protocol.options(self.command, self.fields)
        match self.command:
            case "lock":
                with locks.lock(key, **options) as lock:
                    self.block(lock)
            case "once":
                return {"ran": protocol.boolean(locks.once(key, self.fields["id"], self.block, **options))}
            case "lead":
                locks.lead(key, self.block, **options)
            case "holders":
                protocol.write_holders(self.name, locks.holders(key))
            case "watch":
                for state in locks.watch(key):
                    protocol.write_holders(self.name, state)
            case "cycles":
                for _ in range(int(self.fields["count"])):
                    with locks.lock(key, wait=0):
                        pass
            case "spawn":
                protocol.spawn()
        return {}

    def block(self, lock: locksidecar.Lock) -> None:
        try:
            if "unwatched" not in self.fields:
                threading.Thread(target=self.forward_loss, args=(lock,), daemon=True).start()
            if "background" in self.fields:
                threading.Thread(target=self.work_in_background, args=(lock,), daemon=True).start()
            protocol.write(self.name, "entered", token=lock.fencing_token)
            self.obey(lock)
        except KeyboardInterrupt:
            protocol.write(self.name, "canceled")
            # The interrupt can arrive just after obey has taken "leave" from the queue.
            if self.command != "lead" and not self.told_to_leave:
                self.obey(lock)
            raise

    def forward_loss(self, lock: locksidecar.Lock) -> None:
        lock.lost.wait()
        self.messages.put("lost")

    def work_in_background(self, lock: locksidecar.Lock) -> None:
        lock.lost.wait()
        protocol.write(self.name, "stopped")

    def obey(self, lock: locksidecar.Lock) -> None:
        while (message := self.messages.get()) != "leave":
            if message == "fail":
                raise protocol.WorkError()
            if message == "check":
                protocol.write(self.name, "checked", held=protocol.boolean(lock.held()))
            if message == "lost":
                protocol.write_lost(self.name, lock)
                if self.command == "lead":
                    return


def read_commands(first: Task) -> None:
    tasks = {first.name: first}
    for line in sys.stdin:
        name, command, fields = protocol.parse(line)
        if command == "cancel":
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)
        elif command in protocol.MESSAGES:
            tasks[name].send(command)
        else:
            tasks[name] = Task(name, command, fields)
            threading.Thread(target=tasks[name].run).start()
    os._exit(0)


def main() -> None:
    protocol.write("driver", "ready")
    first = Task(*protocol.parse(sys.stdin.readline()))
    reader = threading.Thread(target=read_commands, args=(first,))
    reader.start()
    first.run()
    reader.join()


if __name__ == "__main__":
    main()
