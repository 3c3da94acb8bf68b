"""Forwards the requests of a scenario's program to the cluster, and records each outcome as the program saw it."""

import http.client
import os
import socket
import sys
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from trizone.api.http.content_coding import decompress
from trizone.api.http.server import BODY_MAX
from trizone.cluster.catalog.mappings import API_PATH as MAPPINGS_PATH
from trizone.cluster.catalog.mappings import HOST_PATH
from trizone.dynamo.digits import saturated
from trizone.scenario.history import SeenRequest, seen
from trizone.toolkit.client.dynamo_client import client_tls_context
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.ports import HOST

REPLY_BYTES_MAX = 256 << 20
"""Far more than the JSON of a batch with 16 MB of items."""


class RecordingProxy(ThreadingHTTPServer):
    """An HTTP proxy for `endpoint` that records DynamoDB requests, with times of `time.monotonic`.

    `before` gets each request's operation and body, and may block to delay it. Requests keep all their headers, and so
    their signatures. The proxy signs nothing itself.
    """

    request_queue_size = 512

    def __init__(self, endpoint: str, port: int, before: Callable[[str, bytes], None]) -> None:
        super().__init__((HOST, port), _Forwarder)
        self.endpoint = f"http://{HOST}:{self.server_port}"
        self.upstream = parse_endpoint(endpoint)
        self.trusted = (
            client_tls_context(os.environ.get("AWS_CA_BUNDLE", "")) if self.upstream.scheme == "https" else None
        )
        self.before = before
        self.requests: list[SeenRequest] = []
        # The start time, operation and body of the request that each connection's handler is forwarding.
        self.in_flight: dict[object, tuple[float, str, bytes]] = {}
        self.recorded_bytes = 0

    def history(self) -> list[SeenRequest]:
        """Return the requests so far. Those in flight count as having no reply."""
        # A request that ends between these two copies is in both, never in neither. Its start time identifies it.
        waiting = list(self.in_flight.values())
        finished = list(self.requests)
        now = time.monotonic()
        known = {each.began for each in finished}
        return finished + [seen(began, now, name, body, None) for began, name, body in waiting if began not in known]

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Report errors other than OSError, which is normal because a program may disconnect at any time."""
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)


class _Forwarder(BaseHTTPRequestHandler):
    """The handler of one client connection, with its own connection to the cluster."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: RecordingProxy

    def handle(self) -> None:
        _, host, port = self.server.upstream
        trusted = self.server.trusted
        self._upstream = (
            http.client.HTTPSConnection(host, port, context=trusted)
            if trusted
            else http.client.HTTPConnection(host, port)
        )
        try:
            super().handle()
        finally:
            self._upstream.close()

    def do_GET(self) -> None:
        self._respond(self._forward(b""))

    def do_POST(self) -> None:
        length = self.headers.get("content-length", "")
        if not length.isdecimal() or (size := saturated(length)) > BODY_MAX:
            self.send_error(413 if length.isdecimal() else 411)
            return
        body = sent = self.rfile.read(size)
        if len(sent) < size:
            self.close_connection = True
            return
        # Requests that manage stream triggers (Lambda's event source mappings) are forwarded without being recorded.
        if self.command == "PUT" or self.path.startswith(MAPPINGS_PATH):
            self._respond(self._forward(sent))
            return
        if coding := self.headers.get("content-encoding"):
            body = decompress(sent, coding.encode(), BODY_MAX) or b""
        proxy = self.server
        operation = self.headers.get("x-amz-target", "").rpartition(".")[2]
        proxy.before(operation, body)
        began = time.monotonic()
        proxy.in_flight[self] = (began, operation, body)
        answer = self._forward(sent)
        # Record the response's body, unless the client has hung up: for it, the request then had no reply.
        reply = _decoded(*answer) if answer and self._client_waits() else None
        proxy.requests.append(seen(began, time.monotonic(), operation, body, reply))
        proxy.recorded_bytes += len(body)
        del proxy.in_flight[self]
        self._respond(answer)

    def do_PUT(self) -> None:
        self._for_triggers(self.do_POST)

    def do_DELETE(self) -> None:
        self._for_triggers(self.do_GET)

    def _for_triggers(self, forward: Callable[[], None]) -> None:
        """Forward a PUT or DELETE only if it is for stream triggers. Others could clear the scenario's faults."""
        if self.path.startswith((HOST_PATH, MAPPINGS_PATH)):
            forward()
        else:
            self.send_error(501)

    def _forward(self, body: bytes) -> tuple[http.client.HTTPResponse, bytes] | None:
        """Send the request to the cluster. Return the response and its body, or None if the connection failed."""
        try:
            has_host = "host" in self.headers
            self._upstream.putrequest(self.command, self.path, skip_host=has_host, skip_accept_encoding=True)
            for name, value in self.headers.items():  # a name may occur twice
                self._upstream.putheader(name, value)
            self._upstream.endheaders(body)
            response = self._upstream.getresponse()
            return response, response.read()
        except OSError, http.client.HTTPException:
            return None

    def _client_waits(self) -> bool:
        """Return whether the client is still connected, and so will see the reply."""
        try:
            return bool(self.connection.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT))
        except OSError as error:
            return isinstance(error, BlockingIOError)

    def _respond(self, answer: tuple[http.client.HTTPResponse, bytes] | None) -> None:
        if answer is None:
            self.close_connection = True
            return
        response, body = answer
        self.send_response_only(response.status, response.reason)
        for name, value in response.getheaders():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


def _decoded(response: http.client.HTTPResponse, body: bytes) -> bytes | None:
    """Return a response's body without its compression, or None if it is damaged."""
    return decompress(body, response.getheader("content-encoding", "identity").encode(), REPLY_BYTES_MAX)
