"""The routes under /trizone/, which only admins may use."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from trizone.router.http.messages import HttpRequest


class AdminRoute(NamedTuple):
    """`serve` returns JSON or raises ApiError. With `is_prefix` the route has every target that starts with `path`."""

    path: str
    serve: Callable[[HttpRequest], Awaitable[bytes]]
    is_prefix: bool = False
    methods: tuple[bytes, ...] = (b"GET",)

    def matches(self, request: HttpRequest) -> bool:
        """Whether the request is for this route."""
        path, target = self.path.encode(), request.target
        return request.method in self.methods and (target.startswith(path) if self.is_prefix else target == path)
