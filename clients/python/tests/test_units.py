"""The parts of the client that need no sidecar."""

import pickle
import socket
import threading
import typing
import unittest
from unittest import mock

import locksidecar
from locksidecar._clock import Validity
from locksidecar._errors import from_response
from locksidecar._response import Response
from locksidecar._retry import Wait
from locksidecar._runtime import THREADS, run


def validity(written_at, valid_for):
    return {"valid_until_boottime_ms": (written_at + valid_for) * 1000, "valid_for_ms": valid_for * 1000}


class ValidityTest(unittest.TestCase):
    def test_deadline_is_on_the_clients_clock_with_a_margin(self):
        self.assertAlmostEqual(Validity(validity(5000, 27), received_at=100).deadline, 126.5)

    def test_late_event_counts_from_when_it_was_written(self):
        v = Validity(validity(5000, 27), received_at=100)
        v.observe(validity(5010, 27), received_at=200)
        self.assertAlmostEqual(v.deadline, 136.6)  # 0.1 s allows for drift

    def test_validity_can_shrink(self):
        v = Validity(validity(5000, 27), received_at=100)
        v.observe(validity(5001, 1), received_at=101)
        self.assertAlmostEqual(v.deadline, 101.5)


class WaitTest(unittest.TestCase):
    def test_refused_waits_end_in_polling(self):
        with mock.patch("locksidecar._retry.now", return_value=0):
            wait = Wait(5)
            sent = [wait.next_attempt()[0]]
            while wait.refused():
                sent.append(wait.next_attempt()[0])
        self.assertEqual(sent, ["5000ms", "forever", "0ms"])


class SettingsTest(unittest.TestCase):
    def test_invalid_url_is_not_quoted(self):
        for url in ["https://h", "h:1", "http://u:secret@h", "http://h/secret", "http://h:secret", "unix://secret/a"]:
            with self.subTest(url), self.assertRaises(locksidecar.InvalidRequest) as caught:
                locksidecar.Client(url)
            self.assertNotIn("secret", str(caught.exception))

    def test_invalid_durations(self):
        for options in [{"wait": "30s"}, {"wait": True}, {"ttl": float("nan")}, {"max_hold": float("inf")}]:
            with self.subTest(options), self.assertRaisesRegex(locksidecar.InvalidRequest, next(iter(options))):
                locksidecar.Client().lock("k", **options)

    def test_text_of_the_wrong_type(self):
        locks = locksidecar.Client()
        calls = [
            locks.lock,
            locks.holders,
            lambda key: next(locks.watch(key)),
            lambda key: locks.once(key, "1", print),
            lambda key: locks.lead(key, print),
        ]
        for call in calls:
            for key in (42, None, b"k"):
                self.assertRaisesRegex(locksidecar.InvalidRequest, "key must be a string", call, key)
        self.assertRaisesRegex(locksidecar.InvalidRequest, "note must be a string", locks.lock, "k", note=42)


class TestingTest(unittest.TestCase):
    def test_errors_can_be_created(self):
        for kind in locksidecar.Error.__subclasses__():
            self.assertIs(getattr(locksidecar, kind.__name__), kind)
            self.assertEqual((str(kind("text")), kind().status, kind().detail), ("text", 0, ""))

    def test_locks_can_be_created_and_lost(self):
        for kind in (locksidecar.Lock, locksidecar.AsyncLock):
            lock = kind("k", fencing_token=7)
            self.assertEqual((lock.key, lock.fencing_token, lock.held()), ("k", 7, True))
            lock.lost.set()
            self.assertFalse(lock.held())

    def test_return_type_of_lock_is_exported(self):
        self.assertIs(typing.get_type_hints(locksidecar.Client.lock)["return"], locksidecar.LockContext)


class ErrorTest(unittest.TestCase):
    def test_error_can_cross_a_process_pool(self):
        holder = {"pod": "web-0", "note": "", "since": None}
        error = pickle.loads(pickle.dumps(from_response(409, {"code": "held", "holder": holder})))
        self.assertIsInstance(error, locksidecar.LockHeld)
        self.assertEqual((error.code, error.holder.pod), ("held", "web-0"))


class ResponseTest(unittest.TestCase):
    def test_events_arrive_byte_by_byte(self):
        received = (
            b"HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n"
            b'9\r\n: hi\n\neve\r\n19\r\nnt: held\ndata: {"a": 1}\n\n\r\n0\r\n\r\n'
        )
        runtime = mock.Mock(receive=mock.AsyncMock(side_effect=[bytes([byte]) for byte in received]))
        response = Response(runtime, None)
        run(response.read_head(0))
        self.assertEqual(run(response.read_event(0)), ("", {}))
        self.assertEqual(run(response.read_event(0)), ("held", {"a": 1}))
        self.assertFalse(response.reusable)
        run(response.read_body(0))
        self.assertTrue(response.reusable)

    def test_other_server_is_unavailable(self):
        responses = [
            b"-ERR unknown command\r\n\r\n",
            b"HTTP/1.0 404 Not Found\r\n\r\n<html>",
            b"HTTP/1.1 302 Found\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n",
            b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}",
            b"HTTP/1.1 201 Created\r\n\r\nevent: held\ndata: {}\n\n",
        ]
        for response in responses:
            with self.subTest(response), self.assertRaises(locksidecar.Unavailable):
                with locksidecar.Client(self.serve_once(response)).lock("k", wait=0):
                    self.fail("the block was entered")
            with self.subTest(response), self.assertRaises(locksidecar.Unavailable):
                locksidecar.Client(self.serve_once(response)).holders("k")

    def serve_once(self, response):
        server = socket.create_server(("127.0.0.1", 0))

        def serve():
            with server, server.accept()[0] as connection:
                run(THREADS.receive(connection, float("inf")))
                connection.sendall(response)

        threading.Thread(target=serve, daemon=True).start()
        return f"http://127.0.0.1:{server.getsockname()[1]}"
