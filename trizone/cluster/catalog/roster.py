"""The *roster*: the catalog record of the routers and replicators that have run, until an operator retires them. Pure.

Processes may share a name, as all do that have the default one. So the roster has, for each role and name, the most
processes that were connected to auto-admin's leader at one time. The status misses those that are not connected now.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from trizone.cluster.catalog.records import RecordKind, Records
from trizone.cluster.wire.common_pb2 import RouterRecord

type Roster = Mapping[str, int]
"""Numbers of processes by "ROLE/NAME"."""

ROSTERS: Final[RecordKind[dict[str, int]]] = RecordKind("roster", dict[str, int])
ROSTER: Final = "processes"
"""The one record."""
NAMES_MAX: Final = 1_000
KEY_CHARACTERS_MAX: Final = 300

# Kubernetes draws these suffixes from 27 characters, without vowels and without 0, 1 and 3.
_POD_OF_DEPLOYMENT: Final = re.compile(r".+-[b-df-hj-np-tv-xz24-9]{6,10}-[b-df-hj-np-tv-xz24-9]{5}")
_CONTAINER_ID: Final = re.compile(r"[0-9a-f]{12}")


@dataclass(frozen=True)
class AbsentProcesses:
    """Of the `expected` processes with this role and name, `count` are not connected."""

    role: str
    name: str
    count: int
    expected: int


def count_connected(routers: Iterable[RouterRecord], replicators: Iterable[RouterRecord]) -> Counter[str]:
    """Return the roster of these processes. One that has connected again may be given twice, and counts once."""
    distinct = {
        (f"{role}/{each.name}", each.address, each.advertised, each.pid)
        for role, processes in (("router", routers), ("replicator", replicators))
        for each in processes
        if not _is_disposable(each)
    }
    return Counter(key for key, *_ in distinct)


def extended(roster: Roster, connected: Roster) -> dict[str, int]:
    """Return the roster with the `connected` processes, as far as it has room for their names."""
    grown = dict(roster)
    for key, count in sorted(connected.items()):
        if key in grown or (len(grown) < NAMES_MAX and len(key) <= KEY_CHARACTERS_MAX):
            grown[key] = max(count, grown.get(key, 0))
    return grown


def without_name(roster: Roster, role: str, name: str) -> dict[str, int]:
    """Return the roster without a name. Auto-admin adds those of its processes again that still run."""
    return {key: count for key, count in roster.items() if key != f"{role}/{name}"}


def absent_processes(records: Records, connected: Counter[str]) -> tuple[AbsentProcesses, ...]:
    """Return the processes in the catalog's roster that are not `connected`."""
    absent = []
    for key, expected in sorted((ROSTERS.get(records, ROSTER) or {}).items()):
        if connected[key] < expected:
            role, _, name = key.partition("/")
            absent.append(AbsentProcesses(role, name, expected - connected[key], expected))
    return tuple(absent)


def _is_disposable(process: RouterRecord) -> bool:
    """Return whether an orchestrator replaces the process with one of another name, so that it never comes back."""
    host = process.advertised.rpartition(":")[0]
    is_pod = _POD_OF_DEPLOYMENT.fullmatch(process.name) or _POD_OF_DEPLOYMENT.fullmatch(host)
    return bool(is_pod or _CONTAINER_ID.fullmatch(process.name))
