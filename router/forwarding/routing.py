"""Decides in which region each request is served, before it enters a queue."""

import re
from collections.abc import Callable
from typing import Final

from trizone.api.http.messages import OWN_REGION_HEADER, Handle, HttpRequest, Respond
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import ApiError
from trizone.router.forwarding.endpoints import endpoint_of
from trizone.router.forwarding.envelope import PATH, ForwardingError, unwrap_request, wrap_refusal, wrap_response
from trizone.router.forwarding.forwarder import Refuse, RegionForwarder
from trizone.router.queueing.request_queue import RequestQueue

SDK_DEFAULT_REGION: Final = "us-east-1"
"""Programs that choose their region by its port often sign for this one, so its requests may mean either region."""

_SCOPE: Final = re.compile(rb"/([^/]+)/[^/]+/aws4_request")


def signed_region(request: HttpRequest) -> bytes:
    """Return the region in the signature of the request or of its URL, or b"" if there is none. Nothing is verified."""
    signature = request.headers.get(b"authorization") or request.target.replace(b"%2F", b"/").replace(b"%2f", b"/")
    found = _SCOPE.search(signature)
    return found[1] if found else b""


def _is_for_this_router(request: HttpRequest) -> bool:
    """Return whether this is an admin route, the health check, or a call of a command that also uses those."""
    is_health_check = request.method != b"POST" and request.target == b"/"
    return is_health_check or request.target.startswith(b"/trizone/") or OWN_REGION_HEADER.encode() in request.headers


class RegionRouting:
    """The HTTP server's handler in a router that has other regions. `serve_here` takes this region's requests.

    `new_queue` makes a queue for a handler and for a function that counts its calls in flight.
    """

    def __init__(
        self,
        settings: RouterSettings,
        serve_here: Handle,
        refuse: Refuse,
        new_queue: Callable[[Handle, Callable[[], int]], RequestQueue],
    ) -> None:
        self._settings = settings
        self._serve_here = serve_here
        self._refuse = refuse
        self._token = settings.regions_token or settings.join_token
        self._folder = endpoint_of(settings.region, settings).folder
        self._forwarders: list[RegionForwarder] = []
        self._handlers: dict[bytes, Handle] = {}  # by region; all other requests are served here
        mode = settings.forward_regions
        for region in sorted(set(settings.regions) - {settings.region}):
            if mode == "refuse" or (mode == "except-us-east-1" and region == SDK_DEFAULT_REGION):
                self._handlers[region.encode()] = self._refuse_foreign
            elif mode != "off":
                forwarder = RegionForwarder(region, settings, self._token, refuse)
                self._forwarders.append(forwarder)
                self._handlers[region.encode()] = new_queue(forwarder.handle, forwarder.count_in_flight).add

    def handle(self, request: HttpRequest, respond: Respond) -> None:
        """Pass the request to the queue of its region."""
        if request.target == PATH:
            self._accept(request, respond)
        elif (handler := self._handlers.get(signed_region(request))) and not _is_for_this_router(request):
            handler(request, respond)
        else:
            self._serve_here(request, respond)

    def abandon(self, request: HttpRequest) -> None:
        """Give up a request whose client has gone, if it is being forwarded."""
        for forwarder in self._forwarders:
            forwarder.abandon(request)

    async def close(self) -> None:
        """Stop forwarding."""
        for forwarder in self._forwarders:
            await forwarder.close()

    def _accept(self, request: HttpRequest, respond: Respond) -> None:
        """Serve a request that another region's router has forwarded, or refuse it. It is never passed on."""
        auth = self._settings.auth
        try:
            if auth != "off" and not self._token:  # a client could choose the address that policies see
                raise ForwardingError("its routers check signatures, so they need a regions_token")
            unwrap_request(request, self._settings.region, self._folder, self._token, enforces=auth == "enforce")
        except ForwardingError as error:
            request.leave_intake()
            respond(wrap_refusal(error))
        else:
            self._serve_here(request, lambda answer: respond(wrap_response(answer)))

    def _refuse_foreign(self, request: HttpRequest, respond: Respond) -> None:
        """Refuse another region's request, as DynamoDB does."""
        signed, own = signed_region(request).decode(), self._settings.region
        message = (
            f"Credential should be scoped to a valid region. This endpoint is that of {own}, and the request is signed "
            f"for {signed}. Give the client the region {own}, or see `trizone manual one-endpoint`."
        )
        request.leave_intake()
        self._refuse(request, respond, ApiError("InvalidSignatureException", message))
