"""Collects the distinct requests that the test server has refused as invalid, for the summary of a failed run."""

import re
from typing import Final

import orjson

from trizone.api.http.messages import HttpRequest, HttpResponse

KEPT_MAX: Final = 200
TEXT_MAX: Final = 400
_INVALID: Final = re.compile(rb'"__type": ?"[^"]*#(?:Validation|Serialization)Exception"')
_TABLE_NAME: Final = re.compile(rb'"TableName": ?"([\w.-]{1,255})"')


class RefusedRequests:
    """The invalid requests: one line for each operation and message. It names the table of the first such request."""

    def __init__(self) -> None:
        self._lines: dict[tuple[str, str], str] = {}

    @property
    def lines(self) -> list[str]:
        """The lines in the order of their first requests."""
        return list(self._lines.values())

    def note(self, request: HttpRequest, answer: HttpResponse) -> None:
        """Add the request if the answer calls it invalid."""
        if answer.status != 400 or len(self._lines) >= KEPT_MAX or not _INVALID.search(answer.body):
            return
        error = orjson.loads(answer.body)
        message = str(error.get("message") or error.get("Message") or "")[:TEXT_MAX]
        operation = request.headers[b"x-amz-target"].partition(b".")[2][:TEXT_MAX].decode("latin-1")
        table = _TABLE_NAME.search(request.body)
        subject = f"{operation} on {table[1].decode()}" if table else operation
        self._lines.setdefault((operation, message), f"{subject}: {message}")
