"""The route by which a router hosts a consumer in another process, such as `trizone trigger run`."""

from __future__ import annotations

from trizone.api.http.messages import HttpRequest
from trizone.cluster.catalog.mappings import HOST_PATH
from trizone.router.admin.changes import no_change
from trizone.router.admin.routes import AdminRoute, refuse_web_pages
from trizone.router.triggers.service import RouterTriggers


def trigger_route(triggers: RouterTriggers) -> AdminRoute:
    """It reads streams and moves checkpoints, so like all routes under /trizone/ it is for admins."""

    async def serve(request: HttpRequest) -> bytes:
        refuse_web_pages(request, "run triggers")
        return await triggers.serve(request.target, request.body)

    return AdminRoute(HOST_PATH, serve, is_prefix=True, methods=(b"PUT",), body_max=8 << 20, change_of=no_change)
