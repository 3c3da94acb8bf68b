"""What a router does in the container image, or with `root_status = 400`, for clients that expect DynamoDB Local."""

import logging

from trizone.api.http.landing_page import is_browser
from trizone.api.http.messages import HEALTH_HEADER, TEXT, Handle, HttpRequest, HttpResponse, Respond
from trizone.cluster.security.sigv4 import access_key

_UNSIGNED = (
    b'{"__type":"com.amazonaws.dynamodb.v20120810#MissingAuthenticationToken",'
    b'"Message":"Request must contain either a valid (registered) AWS access key ID or X.509 certificate."}'
)

_log = logging.getLogger(__name__)


def health_answer(received: HttpRequest, usual: HttpResponse, *, keeps_root: bool) -> HttpResponse:
    """Return the answer to a request that is for no API, in place of the `usual` one.

    Health checks written for DynamoDB Local wait for a 400, so most GET and HEAD requests get that. The root page keeps
    its 200 for browsers, for requests with `HEALTH_HEADER`, and for everybody if `keeps_root`.
    """
    is_root = received.method == b"GET" and usual.status == 200
    asks_health = HEALTH_HEADER.encode() in received.headers
    if received.method not in (b"GET", b"HEAD") or (
        is_root and (keeps_root or asks_health or is_browser(received.headers))
    ):
        return usual
    has_body = received.method == b"GET"
    if asks_health and received.target.partition(b"?")[0].rstrip(b"/") in (b"", b"/shell"):
        return HttpResponse(200, b"healthy" if has_body else b"", usual.request_id, TEXT)
    if received.target.startswith(b"/trizone/"):
        return usual
    # Jest's preset never reads this answer, and an open connection would keep its process from ending.
    return HttpResponse(400, _UNSIGNED if has_body else b"", usual.request_id, closes=True)


def watching_keys(handle: Handle) -> Handle:
    """Wrap `handle` so that it logs one warning when a second access key appears."""
    first, warned = "", False

    def watched(request: HttpRequest, respond: Respond) -> None:
        nonlocal first, warned
        if not warned and b"user-agent" in request.headers:  # Trizone's own commands and its console name none
            key = access_key(request.headers.get(b"authorization", b"").decode("latin-1"))
            first = first or key
            if warned := key not in (first, ""):
                _log.warning(
                    "A second access key is in use. All keys and regions share the same tables, unlike in "
                    "DynamoDB Local without -sharedDb; give parallel tests their own table names or containers."
                )
        handle(request, respond)

    return watched
