"""ASGI middleware that keeps other web sites out, on HTTP and WebSocket alike."""

import re
from collections.abc import Mapping
from typing import Final

from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

_LOOPBACK: Final = re.compile(rb"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]{1,5})?")
"""Any port, so that a tunnel works. Another name that resolves to loopback may be an attacker's (DNS rebinding)."""
_HEADERS: Final = (
    (
        b"content-security-policy",  # NiceGUI needs inline scripts, and Vue compiles its templates
        b"default-src 'self' 'unsafe-inline' 'unsafe-eval'; img-src 'self' data:; frame-ancestors 'none'; "
        b"form-action 'self'; base-uri 'none'",
    ),
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"same-origin"),
)


def refusal_of(headers: Mapping[bytes, bytes]) -> str:
    """Return why a request is refused, or "" if it is allowed. Other sites may only link to the console."""
    host = headers.get(b"host", b"").lower()
    if not _LOOPBACK.fullmatch(host):
        return "The console answers only at 127.0.0.1 and localhost."
    foreign = headers.get(b"sec-fetch-site") in (b"cross-site", b"same-site")
    embedded = foreign and headers.get(b"sec-fetch-dest") != b"document"
    if embedded or headers.get(b"origin") not in (None, b"http://" + host):
        return "Other web sites cannot use the console."
    return ""


class OriginGuard:
    """Wraps the whole application."""

    def __init__(self, app: ASGIApp) -> None:
        self.app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Refuse with status 403, or add the security headers to the response."""

        async def send_secured(message: Message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [*message.get("headers", ()), *_HEADERS]
            await send(message)

        if scope["type"] == "lifespan" or not (refusal := refusal_of(dict(scope["headers"]))):
            await self.app(scope, receive, send_secured)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close"})
        else:
            await PlainTextResponse(refusal, 403)(scope, receive, send)
