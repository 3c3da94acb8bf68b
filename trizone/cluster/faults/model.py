"""The description of a fault. The Python API, the command line, scenario files and the HTTP route all use it.

A *fault* is a failure that a user injects on purpose, to test an application. `KINDS` lists which options each kind
takes, `_OPTION_HELP` says what they mean, and `fault_from` validates a user's input against them. A *hit* is a request
that a fault has affected. A client may tie its faults to a *lease* that it renews, so that they end when it dies.
"""

from collections.abc import Iterable, Mapping
from typing import Annotated, Any, Final, Literal, NamedTuple

import msgspec
from msgspec import Meta

from trizone.cluster.faults.arguments import FaultError as FaultError
from trizone.cluster.runtime.text_files import closest, suggestion

PATH: Final = "/trizone/faults"
CHECK_PATH: Final = f"{PATH}/check"
LEASES_PATH: Final = f"{PATH}/leases"
STEPS_PATH: Final = f"{PATH}/steps"
LEASE_S: Final = 8.0
"""A lease and its faults end this long after its last renewal. It outlasts the restart of a router."""
DEFAULT_SECONDS: Final = 600.0
"""How long a fault from the command line or the console lasts, unless the user chooses another time."""
OFFSET_MAX_S: Final = 10**9
"""About 31 years, so that no shifted clock shows a time before 1970."""
DEFAULT_SHARE: Final = 0.1
DEFAULT_PERIOD_S: Final = 0.5
"""A slow node runs for its share of each period. These stalls are too short to start an election."""

type _Name = Annotated[str, Meta(min_length=1, max_length=4096)]
type _Count = Annotated[int, Meta(ge=1, le=10**9)]


class Fault(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A fault of one of the `KINDS`. It ends after `next` requests or `seconds`, whichever comes first."""

    kind: str
    table: _Name | None = None
    index: _Name | None = None
    operation: _Name | None = None
    key: Annotated[dict[_Name, _Name | int | float], Meta(min_length=1, max_length=2)] | None = None
    """Values of the table's key attributes. Numbers may be texts, and binary values are in base64."""
    reason: _Name | None = None
    items: _Count | None = None
    delay: Annotated[float, Meta(gt=0, le=600)] | None = None
    lag: Annotated[float, Meta(gt=0, le=3600)] | None = None
    node: _Name | None = None
    zone: _Name | None = None
    direction: Literal["both", "in", "out"] | None = None
    next: _Count | None = None
    seconds: Annotated[float, Meta(gt=0, le=10**8)] | None = None
    attempts: Literal["all", "first"] | None = None
    process: _Name | None = None
    offset: Annotated[float, Meta(ge=-OFFSET_MAX_S, le=OFFSET_MAX_S)] | None = None
    peer: _Name | None = None
    share: Annotated[float, Meta(ge=0.01, le=0.99)] | None = None
    period: Annotated[float, Meta(ge=0.1, le=2)] | None = None
    """Bounded, like `share`, so that a slow node soon hears of the fault's end."""

    @property
    def options(self) -> dict[str, Any]:
        """The options that are set."""
        fields = msgspec.structs.asdict(self)
        return {name: value for name, value in fields.items() if value is not None and name != "kind"}

    @property
    def target(self) -> str:
        """The node, zone, process or table that it affects, or "" if it names none."""
        return self.node or self.zone or self.process or self.table or ""

    def __str__(self) -> str:
        shown = (f"{name}={each:g}" if type(each) is float else f"{name}={each}" for name, each in self.options.items())
        return " ".join((self.kind, *shown))


class FaultStatus(msgspec.Struct, frozen=True):
    """A fault that was set. `hits` counts the affected requests, for the kinds that take `next`."""

    id: int
    fault: Fault
    active: bool = True
    hits: int = 0
    seconds_left: float | None = None


class LeaseRenewal(msgspec.Struct, frozen=True):
    """The optional body of a lease's renewal. `step` tells the console what the holder is doing."""

    step: str = ""


class FaultKind(NamedTuple):
    """A kind's effect and options. One without `seconds` is an event, which is over once it has happened."""

    summary: str
    optional: tuple[str, ...] = ()
    required: tuple[str, ...] = ()
    either: tuple[str, ...] = ()
    """It needs exactly one of these among the `optional` ones."""
    own_help: Mapping[str, str] = {}
    """For the options whose usual help does not fit."""

    @property
    def options(self) -> tuple[str, ...]:
        """All that it takes."""
        return (*self.required, *self.optional)

    def help_of(self, option: str) -> str:
        """Return what an option means for this kind, with its default if it can be left out."""
        text = self.own_help.get(option) or _OPTION_HELP[option]
        return text.partition(" (default: ")[0] if option in (*self.required, *self.either) else text


_OPTION_HELP: Final[Mapping[str, str]] = {
    "table": "affect this table (default: all)",
    "index": "affect this global secondary index (default: all)",
    "operation": "affect only this operation, such as PutItem (default: all on items)",
    "key": "affect only this key; repeatable for a sort key (default: all)",
    "reason": "give this reason, such as AccountLimit or TableWriteKeyRangeThroughputExceeded "
    "(default: by the billing mode)",
    "items": "leave this many members of each batch unprocessed, or rows in each page (default: half)",
    "delay": "delay each reply, batch or round trip by this many seconds",
    "lag": "hide each write for this many seconds",
    "node": "affect this storage node, such as us-east-1a-1 (default: all)",
    "zone": "affect this zone, such as us-east-1a",
    "process": "affect the process with this name or address, such as us-east-1a-1, router or auto-admin",
    "offset": "put the clock ahead by this many seconds, or behind if negative",
    "peer": "cut the link to the process with this name or address",
    "share": f"let the node run for this share of the time, from 0.01 to 0.99 (default: {DEFAULT_SHARE:g})",
    "period": f"stall once in this many seconds, from 0.1 to 2 (default: {DEFAULT_PERIOD_S:g})",
    "direction": "stop the messages in this direction (default: both)",
    "attempts": "affect all attempts, or spare the SDK's retries (default: all)",
    "next": "end after this many requests or batches (default: no limit)",
    "seconds": "end after this time",
}

_TIMED = ("seconds",)
_REQUESTS = ("table", "operation", "key", "attempts", "next", *_TIMED)


def _of_one_node(summary: str, *options: str, **own_help: str) -> FaultKind:
    """Return a kind that affects the named storage node, or the leader of the named table."""
    return FaultKind(
        summary,
        ("node", "table", "index", "key", *options, *_TIMED),
        either=("node", "table"),
        own_help={
            "index": "choose a leader of this global secondary index (default: the table)",
            "key": "choose this key's leader; repeatable for a sort key (default: the node that leads most partitions)",
            **own_help,
        },
    )


KINDS: Final[Mapping[str, FaultKind]] = {
    "throttle": FaultKind(
        "throttle requests",
        (*_REQUESTS, "reason", "index"),
        own_help={"index": "throttle this global secondary index (default: the table)"},
    ),
    "unprocessed": FaultKind("leave part of a batch unprocessed", (*_REQUESTS, "items")),
    "short-page": FaultKind("end pages early, with a key to continue from", (*_REQUESTS, "items")),
    "empty-page": FaultKind("put a page without items, but with a key to continue from, before each page", _REQUESTS),
    "conflict": FaultKind("answer as if a transaction had locked the item", _REQUESTS),
    "write-conflict": FaultKind("answer as if another region were writing the item", _REQUESTS),
    "internal-error": FaultKind("answer with InternalServerError", _REQUESTS),
    "lost-reply": FaultKind("apply a write, then close the connection without a reply", _REQUESTS),
    "slow": FaultKind("delay replies", _REQUESTS, ("delay",)),
    "expired-iterator": FaultKind("expire a stream reader's iterator", ("table", "next", *_TIMED)),
    "slow-table": FaultKind(
        "keep tables CREATING, UPDATING or DELETING after a change",
        ("table", "operation", "next", *_TIMED),
        ("delay",),
        own_help={
            "delay": "keep each status for this many seconds",
            "table": "affect this table, which need not exist yet (default: all)",
            "operation": "affect only CreateTable, UpdateTable or DeleteTable (default: all three)",
        },
    ),
    "duplicate-batch": FaultKind("deliver a trigger's batches twice", ("table", "next", *_TIMED)),
    "slow-trigger": FaultKind("delay a trigger's batches", ("table", "next", *_TIMED), ("delay",)),
    "stale-reads": FaultKind("make eventually consistent reads lag", ("table", *_TIMED), ("lag",)),
    "stale-index": FaultKind("make global secondary indexes lag", ("table", "index", *_TIMED), ("lag",)),
    "key-disabled": FaultKind("lock a table, or all, as a disabled KMS key does", ("table", *_TIMED)),
    "split-shards": FaultKind("split the partitions of a table, and with them its shards", ("key",), ("table",)),
    "kill": _of_one_node("kill a storage node, or a table's leader, and keep it down"),
    "freeze": _of_one_node("suspend a storage node, or a table's leader, and leave its connections open"),
    "restart": FaultKind("start a storage node, after killing it if it runs", (), ("node",)),
    "slow-disk": _of_one_node(
        "make the syncs of a storage node, or a table's leader, slow or hang",
        "delay",
        delay="delay each sync by this many seconds (default: syncs hang)",
    ),
    "slow-node": _of_one_node("let a storage node, or a table's leader, run only part of the time", "share", "period"),
    "cut-link": FaultKind(
        "cut the link between a storage node and a router, a replicator or another node",
        ("direction", *_TIMED),
        ("process", "peer"),
        own_help={
            "process": "cut a link of the process with this name or address, such as us-east-1a-1 or router",
            "direction": "stop only the messages into the process, or out of it (default: both)",
        },
    ),
    "cut-zone": FaultKind("cut a zone off the network", ("direction", *_TIMED), ("zone",)),
    "disk-full": FaultKind("treat the disk of one storage node, or of all, as full", ("node", *_TIMED)),
    "wrong-clock": FaultKind("shift the clock of one process", _TIMED, ("process", "offset")),
    "lose-region": FaultKind("make the region unreachable for clients and other regions", _TIMED),
    "cut-region": FaultKind("stop replication to and from the region, which keeps serving clients", _TIMED),
    "region-latency": FaultKind("set the round-trip time to the other regions", _TIMED, ("delay",)),
}
REQUEST_KINDS: Final = frozenset(name for name, kind in KINDS.items() if "next" in kind.optional)
"""Those that count their hits."""
TRIGGER_KINDS: Final = frozenset({"duplicate-batch", "slow-trigger"})
"""Their hits are batches."""
"""Their hits are the pages that they have changed."""
STOP_KINDS: Final = frozenset({"kill", "freeze"})
"""Those that keep a node from running."""
LEADER_KINDS: Final = frozenset(name for name, kind in KINDS.items() if kind.either == ("node", "table"))
"""Given a table, the router adds its leader as the `node`."""
REGION_KINDS: Final = frozenset({"lose-region", "cut-region"})
"""Those that cut a region off."""
LINK_KINDS: Final = frozenset({"cut-region", "region-latency"})
"""Those that only replicators enforce."""


def fault_from(fields: object) -> Fault:
    """The fault that a JSON object or TOML table describes. Raises FaultError."""
    if not isinstance(fields, dict) or not isinstance(name := fields.get("kind"), str):
        raise FaultError(f"A fault needs a kind; the kinds are {', '.join(KINDS)}.")
    check_known("fault", name, KINDS)
    kind = KINDS[name]
    known = kind.options
    given = {option for option, value in fields.items() if value is not None} - {"kind"}
    if unknown := given.difference(known):
        raise FaultError(f"The fault {name} has no option {min(unknown)!r}; its options are {', '.join(known)}.")
    if missing := set(kind.required) - given:
        option = min(missing)
        raise FaultError(f"The fault {name} needs {'an' if option[0] in 'aeiou' else 'a'} {option}.")
    if fields.get("offset") == 0:
        raise FaultError(f"The fault {name} needs an offset other than 0; clear the fault to correct the clock.")
    if kind.either and len(chosen := given.intersection(kind.either)) != 1:
        raise FaultError(f"The fault {name} needs a {' or a '.join(kind.either)}{', not both' if chosen else ''}.")
    if name in LEADER_KINDS and {"key", "index"} <= given:
        raise FaultError(f"The fault {name} takes a key or an index, not both.")
    if (narrower := given & {"key", "index"}) and "table" not in given:
        raise FaultError(f"The option {min(narrower)} needs a table.")
    try:
        return msgspec.convert(fields, Fault)
    except msgspec.ValidationError as error:
        raise FaultError(f"The fault {name} has a wrong value: {str(error).replace('$.', '')}.") from None


def check_known(noun: str, name: str, known: Iterable[str]) -> None:
    """Raises FaultError unless `name` is among the `known` names."""
    names = sorted(known)
    if name in names:
        return
    if 0 < len(names) <= 20:
        plural = f"{noun}es" if noun.endswith(("x", "s")) else f"{noun}s"
        raise FaultError(f"There is no {noun} {name!r}; the {plural} are {', '.join(names)}.")
    raise FaultError(f"There is no {noun} {name!r}.{suggestion(closest(name, names))}")
