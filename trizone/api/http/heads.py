"""Measures and rewrites the head of an HTTP request. Pure."""

from __future__ import annotations

from trizone.api.http.content_coding import FIRST_ACCEPT_ENCODING


def head_without_offer(method: bytes, version: str, target: bytes, headers: dict[bytes, bytes]) -> bytes:
    """The head again, without its offer of another protocol."""
    lines = [b"%b %b HTTP/%b" % (method, target, version.encode())]
    offer = (b"connection", b"upgrade", b"http2-settings")
    lines += [b"%b: %b" % header for header in headers.items() if header[0] not in offer]
    return b"\r\n".join(lines) + b"\r\n\r\n"


def joined(headers: dict[bytes, bytes], name: bytes, value: bytes) -> bytes:
    """The list of a repeated header's values. Notes the first Accept-Encoding in `headers`."""
    if name == b"accept-encoding":
        headers.setdefault(FIRST_ACCEPT_ENCODING, headers[name])
    return headers[name].strip() + b"," + value.strip()


def size_of_head(target: bytes, headers: dict[bytes, bytes]) -> int:
    """The bytes of the target and the header lines."""
    return len(target) + sum(len(name) + len(value) + 4 for name, value in headers.items())


def announced(headers: dict[bytes, bytes]) -> int:
    """The Content-Length; 0 if there is none."""
    length = headers.get(b"content-length", b"").strip()
    return int(length) if length.isdigit() else 0
