"""One replica of a schedule, on the main thread."""

import queue
import signal
import sys
import threading
from contextlib import suppress
from datetime import datetime

import locksidecar
from replica_protocol import CRON, KEY, OPTIONS, WORK, commands, end_work, hang, write, write_entered

stop = threading.Event()
messages: queue.SimpleQueue[str] = queue.SimpleQueue()


def work(lock: locksidecar.Lock, tick: datetime) -> None:
    write_entered(lock, tick)
    if WORK:
        return hang()
    while not lock.lost.wait(0.01):
        if not messages.empty():
            return end_work(messages.get())
    end_work("lost")


def read_commands() -> None:
    for command in commands():
        with output:
            if command == "stop":
                stop.set()
                write("stopping")
            elif command == "cancel":
                signal.raise_signal(signal.SIGINT)
            else:
                messages.put(command)


output = threading.Lock()  # keeps ended behind stopping
signal.signal(signal.SIGINT, signal.default_int_handler)  # a background process inherits SIG_IGN
write("ready")
threading.Thread(target=read_commands, daemon=True).start()
try:
    with suppress(KeyboardInterrupt):
        locksidecar.Client().schedule(KEY, CRON, work, stop=stop, **OPTIONS)
except locksidecar.Error as error:
    sys.exit(str(error))
with output:
    write("ended")
