"""Passes parsed requests to the gateway, once the event loop has read all ready connections.

Requests that are handled back to back, without socket reads in between, take about a tenth less of the router's CPU.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from trizone.router.http import Handle
from trizone.router.http_messages import NO_REPLY, HttpRequest, Respond

REQUESTS_MAX: Final = 32
BYTES_MAX: Final = 128 << 10
"""A queue of this length or size is handled at once, so that the nodes get work and bodies do not pile up."""

_log = logging.getLogger(__name__)


class RequestQueue:
    """The requests of one iteration of the event loop, in the order of their arrival."""

    def __init__(self, handle: Handle) -> None:
        self._handle = handle
        self._requests: list[tuple[HttpRequest, Respond]] = []
        self._bytes = 0

    def add(self, request: HttpRequest, respond: Respond) -> None:
        """Handle the request in the next iteration at the latest."""
        requests = self._requests
        if not requests:
            asyncio.get_running_loop().call_soon(self._handle_all)
        requests.append((request, respond))
        self._bytes += len(request.body)
        if len(requests) >= REQUESTS_MAX or self._bytes >= BYTES_MAX:
            self._handle_all()

    def _handle_all(self) -> None:
        requests, self._requests, self._bytes = self._requests, [], 0
        for request, respond in requests:
            try:
                self._handle(request, respond)
            except Exception:  # a response may be partly written, so close the connection
                _log.exception("a request failed")
                respond(NO_REPLY)
