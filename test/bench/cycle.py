"""Prints the median time of acquiring and releasing a lock: cycle.py URL library|raw SECONDS."""

import http.client
import statistics
import sys
import time
from collections.abc import Callable

import locksidecar


def library_cycle(url: str) -> Callable[[], None]:
    locks = locksidecar.Client(url)

    def cycle() -> None:
        with locks.lock("python-library"):
            pass

    return cycle


def raw_cycle(url: str) -> Callable[[], None]:
    connection = http.client.HTTPConnection(url.removeprefix("http://"))

    def send(method: str, want: int) -> None:
        connection.request(method, "/locks/python-raw")
        response = connection.getresponse()
        response.read()
        if response.status != want:
            sys.exit(f"{method}: got status {response.status}, want {want}")

    def cycle() -> None:
        send("POST", 201)
        send("DELETE", 204)

    return cycle


def main() -> None:
    url, variant, seconds = sys.argv[1:]
    cycle = {"library": library_cycle, "raw": raw_cycle}[variant](url)

    times = []
    end = time.perf_counter() + float(seconds)
    while (start := time.perf_counter()) < end:
        cycle()
        times.append(time.perf_counter() - start)
    print(statistics.median(times))


if __name__ == "__main__":
    main()
