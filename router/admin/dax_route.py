"""Connects the cache for DAX clients (`trizone/cache/`) to a router: its admin route, and its built-in user."""

import orjson

from trizone.api.http.messages import HttpRequest
from trizone.cluster.cache_routes import BUILT_IN_KEY, DAX_ACTIONS, PATH, SERVE_ACTION
from trizone.cluster.security.credentials import KnownKey
from trizone.dynamo.access.user import User
from trizone.router.access.guard import Guard
from trizone.router.admin.changes import no_change
from trizone.router.admin.routes import AdminRoute, refuse_web_pages
from trizone.router.core.context import RequestContext


def dax_route(context: RequestContext, guard: Guard | None) -> AdminRoute:
    """Return the route that serves the cache. Its caller needs `SERVE_ACTION`, but need not be an admin."""

    async def serve(request: HttpRequest) -> bytes:
        from trizone.router.admin.dax_service import answer_cache

        refuse_web_pages(request, "act as a cache")
        return await answer_cache(request.target, request.body, context, guard)

    return AdminRoute(
        PATH, serve, is_prefix=True, methods=(b"PUT",), action=SERVE_ACTION, body_max=2 << 20, change_of=no_change
    )


def cache_user(secret: str) -> KnownKey:
    """Return the user and access key with which the cache that `trizone up` starts signs its requests.

    It may read and write the items of all tables. Its name cannot collide, because no other user's has a slash.
    """
    actions = [SERVE_ACTION, *(each.replace("dax:", "dynamodb:") for each in DAX_ACTIONS)]
    policy = orjson.dumps({"Statement": {"Effect": "Allow", "Action": actions, "Resource": "*"}}).decode()
    return KnownKey(User("trizone/cache", 0.0, policies={"cache": policy}), BUILT_IN_KEY, secret)
