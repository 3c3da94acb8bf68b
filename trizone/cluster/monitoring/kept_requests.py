"""The slow and failed requests that a router keeps without a watcher, and the pages in which routers hand them out.

The live feed (request_feed.py) records only while a client polls it. These records are always kept, so that an operator
can look into a problem afterwards. Their memory is bounded by *weight*: an ordinary record weighs 1, a large one more.

Each router answers only for itself. A client reads `ROUTERS_PATH` to learn who there is, and then asks until each has
answered. Routers may share an address, so a query names those that the client has `seen`, and they answer it briefly.
"""

from collections.abc import Callable
from typing import Annotated, Final, Literal
from urllib.parse import parse_qsl, quote, urlencode

import msgspec

from trizone.cluster.monitoring.request_feed import BoundedRecords, RequestRecord
from trizone.dynamo.errors import validation

PATH: Final = "/trizone/kept/"
ROUTERS_PATH: Final = PATH + "routers"
REQUESTS_PATH: Final = PATH + "requests"
AUDIT_PATH: Final = PATH + "audit"
SLOW_S: Final = 0.25
"""A request that takes this long is kept. A failover delays requests by about twice as much."""
type KeptKind = Literal["server error", "slow", "client error", "shed"]
WEIGHTS_MAX: Final[dict[KeptKind, int]] = {"server error": 2_000, "slow": 2_000, "client error": 1_000, "shed": 1_000}
"""Each kind has its own room, so that a flood of one displaces no other. Shed requests were throttled, or refused for
overload."""


class RouterIdentity(msgspec.Struct, frozen=True):
    """One router process. `address` is its `own_listen`, and `advertised` is where other machines reach it."""

    name: str
    address: str
    advertised: str
    pid: int

    def __str__(self) -> str:
        return f"{self.name} at {self.advertised or self.address} (pid {self.pid})"  # workers may share the other two

    @property
    def tag(self) -> str:
        """A short text that tells it from the cluster's other routers."""
        return f"{self.advertised}/{self.address}/{self.pid}"


class KeptQuery(msgspec.Struct, frozen=True, omit_defaults=True):
    """Selects records. Each router gives the newest `limit` that match, or all for 0.

    `seen` has the tags of the routers that need not answer again, joined by commas.
    """

    request_id: str = ""
    table: str = ""
    slow: bool = False
    errors: bool = False
    limit: Annotated[int, msgspec.Meta(ge=0)] = 0
    seen: str = ""

    def target(self, path: str) -> str:
        """Return the HTTP target that asks `path` for these records."""
        members = {name: int(each) if each is True else each for name, each in msgspec.to_builtins(self).items()}
        return f"{path}?{urlencode(members, quote_via=quote, errors='replace')}" if members else path

    @classmethod
    def from_target(cls, target: bytes) -> KeptQuery:
        """Read the query of an HTTP target. Raises ApiError."""
        try:
            return msgspec.convert(dict(parse_qsl(target.partition(b"?")[2].decode("latin-1"))), cls, strict=False)
        except msgspec.ValidationError as error:
            raise validation(f"The query is not valid: {error}") from None

    def selects(self, record: RequestRecord) -> bool:
        """Return whether the request is one of those asked for."""
        is_wanted = self.request_id in ("", record.request_id) and (record.is_slow or not self.slow)
        return is_wanted and record.matches(self.table or None, errors=self.errors)


class KeptPage[Record](msgspec.Struct, frozen=True):
    """One router's records, oldest first."""

    router: RouterIdentity
    records: list[Record]


class KeptRequests:
    """The newest requests of each kind."""

    def __init__(self) -> None:
        self._by_kind = {kind: BoundedRecords[RequestRecord](weight) for kind, weight in WEIGHTS_MAX.items()}

    def add(self, kind: KeptKind, record: RequestRecord) -> None:
        """Keep a request, in place of the oldest of its kind if there is no room."""
        self._by_kind[kind].add(record, record.weight)

    def select(self, query: KeptQuery, may_read: Callable[[int], bool] | None = None) -> list[RequestRecord]:
        """Return the matching requests, oldest first. `may_read` is None if the asker may read every table."""
        found = (each for kept in self._by_kind.values() for each in kept if query.selects(each))
        records = sorted(found, key=lambda each: each.time)[-query.limit :]  # a limit of 0 keeps all
        return [each.restricted(may_read) for each in records] if may_read else records
