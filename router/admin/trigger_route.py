"""Defines the route by which another process, such as `trizone trigger run`, reads streams and saves its progress."""

from trizone.api.http.messages import HttpRequest
from trizone.cluster.catalog.mappings import HOST_PATH
from trizone.router.admin.changes import no_change
from trizone.router.admin.routes import AdminRoute, refuse_web_pages
from trizone.router.triggers.service import RouterTriggers


def trigger_route(triggers: RouterTriggers) -> AdminRoute:
    """Return the route. It exposes stream records and moves checkpoints, so only admins may use it."""

    async def serve(request: HttpRequest) -> bytes:
        refuse_web_pages(request, "run triggers")
        return await triggers.serve(request.target, request.body)

    return AdminRoute(HOST_PATH, serve, is_prefix=True, methods=(b"PUT",), body_max=8 << 20, change_of=no_change)
