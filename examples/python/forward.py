#!/usr/bin/env python3
"""An HTTP server whose replicas elect a leader and forward their requests to it.

Usage: forward.py HOST PORT

List KEY in the sidecar's LOCKSIDECAR_METRIC_KEYS, or a standby raises an alert.

HOST is the address at which the other replicas reach this one, such as the pod IP.
"""

import sys
import threading
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import ProxyHandler, Request, build_opener

import locksidecar

KEY = "leader/shop"

locks = locksidecar.Client()
urlopen = build_opener(ProxyHandler({})).open  # ignores http_proxy


class Replica(ThreadingHTTPServer):
    leader = ""  # the leader's address; advisory
    lock: locksidecar.Lock | None = None

    @property
    def address(self) -> str:
        return f"{self.server_address[0]!s}:{self.server_address[1]}"

    def leads(self) -> bool:
        return self.lock is not None and self.lock.held()

    def lead(self, lock: locksidecar.Lock) -> None:
        self.lock = lock
        lock.lost.wait()

    def watch(self) -> None:
        for state in locks.watch(KEY):
            self.leader = state.holders[0].note if state.holders else ""


class Handler(BaseHTTPRequestHandler):
    server: Replica

    def do_GET(self) -> None:
        leader = self.server.leader
        if self.server.leads():
            self.respond(200, f"served by {self.server.address}\n".encode())
        elif leader and "Via" not in self.headers:  # forward only once, to avoid loops
            self.forward(leader)
        else:
            self.respond(503, b"no leader; retry\n")

    def forward(self, leader: str) -> None:
        request = Request(f"http://{leader}/{self.path.lstrip('/')}", headers={"Via": "1.1 follower"})
        try:
            with urlopen(request, timeout=5) as response:
                self.respond(response.status, response.read())
        except (OSError, HTTPException):
            self.respond(503, b"the leader is unavailable; retry\n")

    def respond(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    replica = Replica((sys.argv[1], int(sys.argv[2])), Handler)
    threading.Thread(target=replica.serve_forever, daemon=True).start()
    threading.Thread(target=replica.watch, daemon=True).start()
    print("listening on", replica.address, flush=True)
    locks.lead(KEY, replica.lead, note=replica.address)
