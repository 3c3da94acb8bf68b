"""Describes the rows that some work will use, and the interface by which a store names their missing pages."""

from collections.abc import Iterable, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

CHECKS_AFTER_MISS: Final = 2_000
"""A store that lacked a page is trusted again after so many lookups in a row have found theirs."""
CHECKS_ON_SUSPICION: Final = 32
"""The same for a store whose node has waited for some page."""
EXTENT_PAGES_MAX: Final = 32
WALK_EXTENT_PAGES_MAX: Final = 64


class RowAccess(Enum):
    """What is done with a row. It decides which pages beside the row's own are touched."""

    READ = auto()
    WRITE = auto()
    DELETE = auto()
    TRIM = auto()
    """The rows from this key on are deleted, so their leaves merge with their neighbours."""


class RowRange(NamedTuple):
    """The first rows with low <= whole key < high, or the last ones, up to a number and a size in stored bytes."""

    low: bytes
    high: bytes
    rows: int
    size: int
    reverse: bool = False
    goes_on: bool = True
    """Whether the rows after these are likely to be read next, so that reading ahead pays."""
    reads_around: bool = False
    """Whether the whole store will be read and fits into memory, so that the pages beside a missing leaf pay too."""


class BranchRun(NamedTuple):
    """The lowest branch page on the way to a key, and so many in all that follow it under the same parent."""

    low: bytes
    branches: int


class PageRun(NamedTuple):
    """Consecutive pages, which a walk that has planned the keys below `high` reads at once."""

    high: bytes
    pages: range


type RowLookup = tuple[bytes, RowAccess] | tuple[bytes, RowAccess, int] | RowRange | BranchRun | PageRun
"""One row by its whole key, perhaps with the leaf that was just fetched for it; a range; or the pages of a walk."""
type Extent = range
"""The numbers of consecutive pages, which take one read from the disk."""


class StorePages:
    """Tells which pages of a store are missing from memory, and reads them. This class itself lacks none."""

    def __init__(self) -> None:
        self.checks_due = 0
        """How many more lookups must find their pages. While it is 0, the store counts as in memory."""

    def suspect(self) -> None:
        """Have the next lookups checked, because some pages of the node are not in memory."""

    def missing(self, lookups: Sequence[RowLookup]) -> tuple[Iterable[int], list[RowLookup]]:  # noqa: ARG002
        """Return the next pages that these lookups lack, and what is to be looked up once those are read."""
        return (), []

    def read(self, extents: Sequence[Extent]) -> None:
        """Bring pages into memory. It blocks, raises nothing, and may run in any thread."""

    def rest(self) -> None:
        """Free what only checks need, such as a file descriptor, until the next one."""


class EvictablePages(StorePages):
    """The pages of a store on a disk. They are checked only while there is a reason to."""

    def suspect(self) -> None:
        """Have at least the next few lookups checked."""
        self.checks_due = max(self.checks_due, CHECKS_ON_SUSPICION)

    def count_checks(self, checks: int, *, has_missed: bool) -> None:
        """Record the outcome of so many lookups."""
        self.checks_due = CHECKS_AFTER_MISS if has_missed else max(0, self.checks_due - checks)


IN_MEMORY: Final = StorePages()


def extents_of(pages: Iterable[int], pages_max: int = EXTENT_PAGES_MAX) -> list[Extent]:
    """Join consecutive pages, so that a store in key order is read in large pieces."""
    extents: list[Extent] = []
    for number in sorted(pages):
        if extents and extents[-1].stop == number and len(extents[-1]) < pages_max:
            extents[-1] = range(extents[-1].start, number + 1)
        else:
            extents.append(range(number, number + 1))
    return extents
