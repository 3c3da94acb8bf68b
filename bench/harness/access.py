"""What a client needs for a cluster with TLS and authentication. The harness looks it up by the cluster's endpoint."""

import ssl
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import cycle
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from trizone.cluster.security.signing import SigningKey, signed_headers

SIGNED = ("content-type", "host", "x-amz-target")
"""With the date, these are the headers that boto3 signs."""
RENEW_AFTER_S = 600.0
"""A router accepts a signature for 900 s."""


class ClientAccess(NamedTuple):
    """Trust in the cluster's certificate, which is in the file `authority`, and a user's key."""

    tls: ssl.SSLContext
    key: SigningKey
    authority: Path

    def headers(self, unsigned: dict[str, str], body: bytes) -> dict[str, str]:
        """Return the headers of a POST with a current date and signature."""
        headers = {name.lower(): value for name, value in unsigned.items()}
        covered = {name: headers[name] for name in SIGNED}
        return headers | signed_headers(self.key, time.time(), "POST", "/", covered, body)

    def sign(self, request: bytes) -> bytes:
        """Return an encoded request with a current date and signature."""
        head, _, body = request.partition(b"\r\n\r\n")
        first, *lines = head.decode().split("\r\n")
        headers = self.headers(dict(line.split(": ", 1) for line in lines), body)
        return "\r\n".join((first, *map(": ".join, headers.items()), "", "")).encode() + body

    def repeating(self, requests: Sequence[bytes]) -> Iterator[bytes]:
        """Repeat requests that were just signed without end, and sign each again before it expires."""
        current, signed_at = list(requests), [time.time()] * len(requests)

        def renewed(number: int) -> bytes:
            if (now := time.time()) - signed_at[number] >= RENEW_AFTER_S:
                current[number], signed_at[number] = self.sign(current[number]), now
            return current[number]

        return map(renewed, cycle(range(len(current))))


_BY_ADDRESS: dict[str, ClientAccess] = {}


def access_to(endpoint: str) -> ClientAccess | None:
    """Return how to reach the endpoint, or None if it takes plain requests."""
    return _BY_ADDRESS.get(urlsplit(endpoint).netloc)


@contextmanager
def using_access(endpoint: str, access: ClientAccess) -> Iterator[None]:
    """Have the harness encrypt and sign its requests to this endpoint."""
    address = urlsplit(endpoint).netloc
    _BY_ADDRESS[address] = access
    try:
        yield
    finally:
        del _BY_ADDRESS[address]
