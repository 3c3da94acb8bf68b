"""Pairs a request in flight with its response, so that a connection can answer pipelined requests in order.

`HttpConnection` queues one `HttpExchange` for each request, and passes its `respond` to the request's handler.
"""

from typing import Protocol

from trizone.api.http.messages import NO_REPLY, HttpRequest, HttpResponse


class ExchangeOwner(Protocol):
    """What an exchange needs from its `HttpConnection`."""

    def cross_origin_lines(self) -> bytes:
        """Return the CORS header lines for the request that is being parsed."""

    def write_responses(self) -> None:
        """Write the finished responses at the front of the queue."""

    def abort(self) -> None:
        """Close the connection at once."""


class HttpExchange:
    """A request in flight, and its slot in the connection's response queue."""

    __slots__ = (
        "_connection", "answer", "cors_lines", "headers", "is_http_1_0", "is_incomplete", "keep_alive", "request",
    )  # fmt: skip

    def __init__(
        self, connection: ExchangeOwner, headers: dict[bytes, bytes], keep_alive: bool, is_http_1_0: bool
    ) -> None:
        self.headers = headers  # of the request
        self._connection = connection
        self.keep_alive = keep_alive
        self.is_http_1_0 = is_http_1_0  # then the response needs an explicit keep-alive header
        self.is_incomplete = False  # the request was rejected before it was fully received
        self.cors_lines = connection.cross_origin_lines() if b"origin" in headers else b""
        self.request: HttpRequest | None = None  # set only while a handler owes the response
        self.answer: HttpResponse | None = None

    def respond(self, answer: HttpResponse) -> None:
        """Store the response, which is written after all earlier ones. `NO_REPLY` aborts the connection instead."""
        self.answer = answer
        self.request = None
        if answer is NO_REPLY:
            self._connection.abort()
        else:
            self._connection.write_responses()
