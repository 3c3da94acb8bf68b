"""The routes under /trizone/, which only admins may use, unless a route names a permission."""

from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from trizone.api.http.messages import HttpRequest
from trizone.cluster.monitoring.audit import AdminChange
from trizone.dynamo.errors import ApiError, validation
from trizone.router.admin.changes import route_change

ROUTE_BODY_MAX: Final = 64 << 10


class AdminRoute(NamedTuple):
    """An HTTP route that the gateway serves besides the AWS APIs.

    `serve` returns JSON or raises ApiError. With `is_prefix` the route has every target that starts with `path`.

    A user whose policy allows `action` on "*" needs not be an admin. A body above `body_max` never reaches `serve`.
    `change_of` describes a request for the audit log, or returns None if it needs no line.
    """

    path: str
    serve: Callable[[HttpRequest], Awaitable[bytes]]
    is_prefix: bool = False
    methods: tuple[bytes, ...] = (b"GET",)
    action: str = ""
    body_max: int = ROUTE_BODY_MAX
    change_of: Callable[[HttpRequest], AdminChange | None] = route_change

    def matches(self, request: HttpRequest) -> bool:
        """Whether the request is for this route."""
        path, target = self.path.encode(), request.target
        return request.method in self.methods and (target.startswith(path) if self.is_prefix else target == path)

    def after(self, prepare: Callable[[], Awaitable[None]]) -> AdminRoute:
        """Return the same route, which first awaits `prepare`."""

        async def serve(request: HttpRequest) -> bytes:
            await prepare()
            return await self.serve(request)

        return self._replace(serve=serve)


def check_body_size(request: HttpRequest, path: str, body_max: int = ROUTE_BODY_MAX) -> None:
    """Raise ApiError if a request to the route at `path` is too large."""
    if len(request.body) > body_max:
        raise validation(f"A request to {path} has at most {body_max:,} bytes")


def refuse_web_pages(request: HttpRequest, action: str) -> None:
    """Raise ApiError for a browser. It adds Origin to all but GET and HEAD, even for the page's own host."""
    if b"origin" in request.headers or b"sec-fetch-site" in request.headers:
        raise ApiError("AccessDeniedException", f"Web pages cannot {action}")
