"""Wraps a client's request and its response for the way between the routers of two regions. Pure.

The request becomes a PUT to `PATH` with the client's body, and with all else in one header. So the signed headers
arrive unchanged, and a server that knows nothing of forwarding cannot mistake the request for one of its own.
"""

import hmac
import json
from typing import Final

import msgspec
from msgspec.structs import replace

from trizone.api.http.messages import NO_REPLY, HttpRequest, HttpResponse
from trizone.cluster.net.http_client import HttpAnswer

PATH: Final = b"/trizone/forwarded"
_REQUEST_HEADER: Final = "x-trizone-request"
_PROOF_HEADER: Final = "x-trizone-proof"
_OUTCOME_HEADER: Final = "x-trizone-outcome"
_REWRITTEN_HEADERS: Final = frozenset(
    ("connection", "content-length", "content-type", "date", "server", "transfer-encoding", "x-amz-crc32")
)
"""The response headers that the forwarding router's HTTP server writes itself."""


class ForwardingError(Exception):
    """A forwarded request was not accepted. The text is a clause that says why."""


class _ForwardedHead(msgspec.Struct):
    """A request without its body, with bytes as Latin-1. `folder` is the receiver's, if it was found by that."""

    region: str
    folder: str
    method: str
    target: str
    headers: dict[str, str]
    address: str
    secure: bool
    waited: float
    enforces: bool  # the sender enforces authentication, and leaves the check to the receiver


def wrap_request(request: HttpRequest, region: str, folder: str, token: str, *, enforces: bool) -> dict[str, str]:
    """Return the headers that carry the request to `region`. The token vouches for the client's address and HTTPS."""
    headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in request.headers.items()}
    method, target = request.method.decode("latin-1"), request.target.decode("latin-1")
    head = _ForwardedHead(
        region, folder, method, target, headers, request.address, request.secure, request.waited, enforces
    )
    text = json.dumps(msgspec.to_builtins(head))  # unlike the faster encoders, it writes only printable ASCII
    return {_REQUEST_HEADER: text, _PROOF_HEADER: _proof(text.encode(), token)}


def unwrap_request(request: HttpRequest, region: str, folder: str, token: str, *, enforces: bool) -> None:
    """Turn a forwarded request back into the client's. Raises ForwardingError unless it is meant for this receiver."""
    if request.method != b"PUT" or b"origin" in request.headers:  # a web page could hide its origin in the envelope
        raise ForwardingError("only routers forward requests")
    text = request.headers.get(_REQUEST_HEADER.encode(), b"")
    if not hmac.compare_digest(request.headers.get(_PROOF_HEADER.encode(), b""), _proof(text, token).encode()):
        raise ForwardingError("the two regions do not have the same regions_token")
    try:
        head = msgspec.json.decode(text, type=_ForwardedHead)
        method, target = head.method.encode("latin-1"), head.target.encode("latin-1")
        headers = {name.encode("latin-1"): value.encode("latin-1") for name, value in head.headers.items()}
    except msgspec.DecodeError, UnicodeError, RecursionError:
        raise ForwardingError("the forwarded request is malformed") from None
    if head.region != region:
        raise ForwardingError(f"its endpoint belongs to the region {region}")
    if head.folder not in ("", folder):  # a copied or crashed folder names a port that another cluster may have
        raise ForwardingError("its last endpoint belongs to another data directory")
    if head.enforces and not enforces:
        raise ForwardingError('that region does not enforce authentication as this one does: set its auth to "enforce"')
    request.method, request.target, request.headers = method, target, headers
    request.address, request.secure = head.address, head.secure
    request.waited += max(head.waited, 0.0)


def wrap_response(answer: HttpResponse) -> HttpResponse:
    """Mark the region's own response. A reply that a fault drops is reported, so that it differs from a crash."""
    if answer is NO_REPLY:
        return HttpResponse(503, b"", "", lines=_line(_OUTCOME_HEADER, "dropped"))
    return replace(answer, lines=answer.lines + _line(_OUTCOME_HEADER, "served"))


def wrap_refusal(error: ForwardingError) -> HttpResponse:
    """Return the response to a forwarded request that is not accepted."""
    return HttpResponse(400, str(error).encode(), "", b"text/plain", _line(_OUTCOME_HEADER, "refused"))


def unwrap_response(answer: HttpAnswer) -> HttpResponse:
    """Return the response for the client. Raises ForwardingError if it is not the region's answer to the request."""
    headers = dict(answer.headers)
    outcome = headers.pop(_OUTCOME_HEADER, "")
    if outcome == "dropped":
        return NO_REPLY
    if outcome == "refused":
        raise ForwardingError(answer.body[:200].decode(errors="replace"))
    if outcome != "served":
        cause = "is no Trizone router" if answer.status == 404 else "did not take the request"
        raise ForwardingError(f"the server at its endpoint {cause} (HTTP status {answer.status})")
    request_id = headers.pop("x-amzn-requestid", "")
    kind = headers.get("content-type", "").encode("latin-1")
    lines = b"".join(_line(name, value) for name, value in headers.items() if name not in _REWRITTEN_HEADERS)
    return HttpResponse(
        answer.status, answer.body, request_id, kind, lines, is_compressed="content-encoding" in headers
    )


def _proof(head: bytes, token: str) -> str:
    return hmac.digest(token.encode(), PATH + head, "sha256").hex()


def _line(name: str, value: str) -> bytes:
    return f"{name}: {value}\r\n".encode("latin-1")
