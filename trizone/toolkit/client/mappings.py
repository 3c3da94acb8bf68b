"""Calls Lambda's operations on event source mappings, and Trizone's extensions of them."""

from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import quote, urlencode

import orjson

from trizone.cluster.catalog.mappings import API_PATH
from trizone.toolkit.client.router_client import RouterClient


class MappingClient:
    """A client of a router's mappings. Requests and responses have Lambda's members. All methods raise ApiError."""

    def __init__(self, router: RouterClient) -> None:
        self._router = router

    def create(self, **members: Any) -> dict[str, Any]:
        """Create a mapping. With `Local=True`, routers leave it to a consumer in another process."""
        return self._call("POST", "", members)

    def get(self, uuid: str) -> dict[str, Any]:
        """Return the mapping's configuration."""
        return self._call("GET", _path(uuid))

    def listed(self, **filters: str) -> Iterator[dict[str, Any]]:
        """Yield all mappings, or those with this `EventSourceArn` or `FunctionName`."""
        return self._paged("", "EventSourceMappings", filters)

    def update(self, uuid: str, **members: Any) -> dict[str, Any]:
        """Change the given members."""
        return self._call("PUT", _path(uuid), members)

    def delete(self, uuid: str) -> dict[str, Any]:
        """Delete the mapping with its progress and failure records."""
        return self._call("DELETE", _path(uuid))

    def status(self, uuid: str) -> dict[str, Any]:
        """Return how the mapping's consumer is doing.

        It has `LagSeconds` (None if the stream cannot be read), `Owner`, `OwnerIsAlive`, `LastError`, `LastErrorTime`
        (seconds since the epoch, or None), `RecordsHandled` and `RecordsDropped`.
        """
        return self._call("GET", f"{_path(uuid)}/status")

    def failures(self, uuid: str) -> Iterator[dict[str, Any]]:
        """Yield the failure records, newest first."""
        return self._paged(f"{_path(uuid)}/failures", "Failures", {})

    def _paged(self, path: str, member: str, query: dict[str, str]) -> Iterator[dict[str, Any]]:
        """Yield the elements of the list `member` in all pages."""
        while True:
            query_string = urlencode(query, quote_via=quote, errors="replace")
            page = self._call("GET", f"{path}?{query_string}".rstrip("?"))
            yield from page[member]
            if not page.get("NextMarker"):
                return
            query = {**query, "Marker": page["NextMarker"]}

    def _call(self, method: str, path: str, members: Mapping[str, Any] | None = None) -> dict[str, Any]:
        return dict(orjson.loads(self._router.send_rest("lambda", method, API_PATH + path, members)))


def _path(uuid: str) -> str:
    """Return a mapping's path. An empty UUID becomes "-", so that the path is not that of all mappings."""
    return "/" + quote(uuid or "-", safe="", errors="replace")
