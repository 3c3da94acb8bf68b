"""The catalog's record of its own origin, which tells an older version of it from a different catalog. Pure.

Versions alone cannot. Say that auto-admin is at version 20 when its disk is copied, goes on to 23, and is then started
from the copy. It counts 21 to 25 again, and a node that holds the first 23 seems to be merely behind. So each run of a
leader writes on a *branch* of its own, and notes where the earlier ones have ended. Here the node's branch has ended
at 20, so the catalog does not *cover* the node's copy.
"""

from typing import Final

import msgspec

from trizone.cluster.catalog.records import RecordKind

type Version = tuple[int, int]
"""A catalog's epoch and version."""
type Ends = dict[int, Version]
"""The last version of each branch. Branch 0 is all that came before the first record."""

UNRECORDED: Final = "original"
"""The id of a history that began before histories had ids."""
BRANCHES_KEPT: Final = 64
OWN_HISTORY: Final = "own"


class CatalogHistory(msgspec.Struct, frozen=True, omit_defaults=True):
    """`id` is drawn when the first table is created. `fork` is the setting under which the catalog is written."""

    id: str = ""
    fork: str = ""
    branch: int = 0
    ended: Ends = {}
    """The earlier branches that the catalog continues."""
    given_up: Ends = {}
    """The branches of other catalogs that an adoption has replaced."""
    members: tuple[int, ...] = ()
    """The ids of auto-admin's members, by which a recovery can refuse them after all are lost."""
    recovered: int = 0
    """The epoch in which a recovery has taken over auto-admin. It has replaced every copy of an earlier one."""

    def ends(self, at: Version) -> Ends:
        """Return how far each branch reaches in the catalog that has this record and the version `at`."""
        return {**self.ended, self.branch: at}


HISTORIES: Final = RecordKind("history", CatalogHistory)


def covers(ends: Ends, branch: int, at: Version) -> bool:
    """Return whether a catalog with these `ends` continues, or has deliberately replaced, the copy (`branch`, `at`)."""
    if branch in ends:
        return at <= ends[branch]
    return len(ends) >= BRANCHES_KEPT and at <= min(ends.values())  # it is older than all that are remembered


def merged(*several: Ends) -> Ends:
    """Return the furthest end of each branch, for the latest `BRANCHES_KEPT` branches."""
    oldest_first = sorted((at, branch) for ends in several for branch, at in ends.items())
    furthest = {branch: at for at, branch in oldest_first}
    return {branch: furthest[branch] for branch in sorted(furthest, key=furthest.__getitem__)[-BRANCHES_KEPT:]}


def parting(first: Ends, second: Ends) -> Version:
    """Return the last version that two catalogs have in common."""
    return max((min(first[branch], second[branch]) for branch in first.keys() & second.keys()), default=(0, 0))


def fork_problem(stored: str, setting: str) -> str:
    """Say why data of the fork `stored` must not run under this setting, or return "".

    Each fork appends a dot and a name to its parent's value, so data can only move on to a descendant.
    """
    if not stored or f"{setting}.".startswith(f"{stored}."):
        return ""
    started = f"the fork {setting}" if setting else "the original"
    return (
        f"The data directory belongs to the fork {stored} of the cluster, and this process was started for {started}: "
        f'give it the settings of its own cluster, with fork = "{stored}".'
    )
