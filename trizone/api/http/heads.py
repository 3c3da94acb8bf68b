"""Measures and rewrites the head of an HTTP request: its request line and its headers, named in lower case. Pure."""

from trizone.api.http.content_coding import FIRST_ACCEPT_ENCODING
from trizone.dynamo.digits import DIGITS_MAX, saturated

_SEPARATOR_BYTES = len(b": \r\n")


def head_without_upgrade(method: bytes, version: str, target: bytes, headers: dict[bytes, bytes]) -> bytes:
    """Encode the head without the headers that offer an upgrade to another protocol."""
    lines = [b"%b %b HTTP/%b" % (method, target, version.encode())]
    offer = (b"connection", b"upgrade", b"http2-settings")
    lines += [b"%b: %b" % (name, value) for name, value in headers.items() if name not in offer]
    return b"\r\n".join(lines) + b"\r\n\r\n"


def merge_repeated_header(headers: dict[bytes, bytes], name: bytes, value: bytes) -> bytes:
    """Return the header's earlier value and this one, joined by a comma.

    For Accept-Encoding, also store the first value in `headers`, because DynamoDB reads only that one.
    """
    if name == b"accept-encoding":
        headers.setdefault(FIRST_ACCEPT_ENCODING, headers[name])
    return headers[name].strip() + b"," + value.strip()


def size_of_head(target: bytes, headers: dict[bytes, bytes]) -> int:
    """Return the size in bytes of the target and the header lines."""
    return len(target) + sum(len(name) + len(value) + _SEPARATOR_BYTES for name, value in headers.items())


def content_length(headers: dict[bytes, bytes]) -> int:
    """Return the Content-Length, or 0 if it is missing or not a number."""
    length = headers.get(b"content-length", b"").strip()
    if not length.isdigit():
        return 0
    return int(length) if len(length) <= DIGITS_MAX else saturated(length.decode())
