"""Decides which web pages may call the router from within a browser: cross-origin resource sharing (CORS).

A browser sends the page's origin, and exposes the response only if the response allows that origin. See
https://fetch.spec.whatwg.org/#http-cors-protocol. That does not stop a page whose own host name resolves to the router
(DNS rebinding), so the router also refuses the requests of pages that are not allowed.
"""

import re
from collections.abc import Callable, Collection, Mapping
from typing import Final

from trizone.api.http.bodies import refusal
from trizone.api.http.messages import HttpRequest, Respond

ANY: Final = "*"
MAX_AGE_SECONDS: Final = 172_800
"""How long a browser may cache a preflight response."""
EXPOSED: Final = b"x-amzn-requestid, x-amz-crc32, date"

_THIS_MACHINE = re.compile(rb"https?://(([\w-]+\.)*localhost|127(\.\d{1,3}){3}|\[::1\])(:\d{1,5})?", re.IGNORECASE)
_ADDRESS = re.compile(rb"(\d{1,3}(\.\d{1,3}){3}|\[[0-9a-f:.]+\])(:\d{1,5})?", re.IGNORECASE)
_REFUSED: Final = "This web page may not use the cluster; add it to page_origins."

type _Handle = Callable[[HttpRequest, Respond], None]


class CrossOrigin:
    """The CORS policy.

    Local origins are always allowed. Others are not by default: without authentication, any page open in a browser
    could then read and change tables. `origins` adds origins; "*" allows all.
    """

    def __init__(self, origins: Collection[str] = ()) -> None:
        self._any = ANY in origins
        self._origins = frozenset(origin.lower().encode() for origin in origins)

    def guarding(self, handle: _Handle) -> _Handle:
        """Wrap `handle` so that requests from web pages that are not allowed get status 403."""

        def guarded(request: HttpRequest, respond: Respond) -> None:
            origin = request.headers.get(b"origin")
            if origin is not None:
                is_allowed = self._allows(origin)
            elif request.method == b"POST":  # a browser sends an Origin with every POST
                is_allowed = True
            else:
                is_allowed = self._may_get(request)
            if is_allowed:
                handle(request, respond)
            else:
                respond(refusal(403, _REFUSED, "AccessDeniedException"))

        return handle if self._any else guarded

    def _allows(self, origin: bytes) -> bool:
        return origin.lower() in self._origins or bool(_THIS_MACHINE.fullmatch(origin))

    def _may_get(self, request: HttpRequest) -> bool:
        """Return whether a request that is not a POST and has no Origin header is allowed.

        A browser names no origin in a GET of an image, or of the page's own host. So its Host must be an IP address or
        an allowed name. Other programs may use any host name.
        """
        headers = request.headers
        if request.target.partition(b"?")[0] == b"/":  # the health check and landing page, which show no data
            return True
        if headers.get(b"sec-fetch-site") == b"cross-site":
            return False
        if not _may_be_browser(headers):
            return True
        host = headers.get(b"host", b"")
        return bool(_ADDRESS.fullmatch(host)) or self._allows(b"http://" + host) or self._allows(b"https://" + host)

    def lines(self, request: Mapping[bytes, bytes], *, preflight: bool) -> bytes:
        """Return the response's CORS header lines for a request with an Origin, or none if that is not allowed.

        A preflight (OPTIONS) request is granted all the headers that it asks for.
        """
        origin = request[b"origin"]
        if self._any:
            lines = b"access-control-allow-origin: *\r\n"
        elif self._allows(origin):
            lines = b"access-control-allow-origin: " + origin + b"\r\nvary: origin\r\n"
        else:
            return b""
        lines += b"access-control-expose-headers: %b\r\n" % EXPOSED
        if not preflight:
            return lines
        lines += b"access-control-max-age: %d\r\n" % MAX_AGE_SECONDS
        method = request.get(b"access-control-request-method")
        if method is None:
            return lines
        lines += b"access-control-allow-methods: " + method + b"\r\n"
        headers = request.get(b"access-control-request-headers")
        return lines if headers is None else lines + b"access-control-allow-headers: " + headers + b"\r\n"


def _may_be_browser(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether the headers could come from a browser.

    A hostile page cannot pass for another program: it can change User-Agent, but it can neither remove Accept-Language
    nor set a Sec- header.
    """
    if b"sec-fetch-mode" in headers and b"sec-fetch-site" not in headers:
        return False  # Node's fetch; a browser sends both or neither
    agent = headers.get(b"user-agent", b"")
    return b"accept-language" in headers or (agent.startswith(b"Mozilla/") and b"PowerShell/" not in agent)
