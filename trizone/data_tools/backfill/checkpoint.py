"""The progress of a backfill, and its file format. Pure.

A backfill scans its table twice, in parallel segments. The first pass writes the changes, and the final pass counts the
items that still need one.

The file holds a `BackfillCheckpoint`, as `trizone.toolkit.local.checkpoint_format` describes. Beside it, a file of JSON
lines has {"Key": …, "Error": …} for each failed item.
"""

from typing import Any, Final, Literal, NamedTuple, get_args

import msgspec

from trizone.data_tools.backfill.changes import GuardedChange, Overwrite
from trizone.dynamo.values import Item
from trizone.toolkit.local.checkpoint_format import decode_progress, encode_progress

FORMAT: Final = 1
type Verdict = Literal["changed", "unchanged", "lacking", "deleted", "failed", "remaining", "late", "checked"]
"""What happened to an item.

A "lacking" item misses an attribute from which the new value is computed.

The final pass gives the last three: a "remaining" item still needs the change, a "checked" one does not, and a "late"
one fails there after a first pass without failures.
"""
_WORDS: Final[dict[Verdict, str]] = {
    "unchanged": "left as they are",
    "lacking": "left for lack of an attribute",
    "deleted": "deleted meanwhile",
    "failed": "failed",
}


class ItemOutcome(NamedTuple):
    """A finished item. `units` are write units. A changed item has its `change`, planned or written."""

    verdict: Verdict
    units: float = 0.0
    error: str = ""
    change: GuardedChange | None = None


class BackfillSubject(msgspec.Struct, frozen=True):
    """The table and the transform, which must match for a run to resume. `transform` is its definition's SHA-256."""

    endpoint: str
    region: str
    table: str
    table_id: str
    transform: str

    def difference(self, other: BackfillSubject) -> str:
        """Return the words after "The file is for" that set this subject apart from `other`, or "" if none do."""
        if (self.endpoint, self.region, self.table) != (other.endpoint, other.region, other.table):
            return f"the table {self.table} at {self.endpoint} in {self.region}"
        if self.table_id != other.table_id:
            return "an earlier table of this name"
        return "another transform, or another version of it" if self.transform != other.transform else ""


class SegmentCursor(msgspec.Struct):
    """The position in one scan segment: all items up to the key `after` are finished."""

    after: Item | None = None
    done: bool = False


class BackfillCheckpoint(msgspec.Struct):
    """The saved progress of a backfill.

    `counting` is set in the final pass. The counts, and the first `failed_bytes` of the list of failures, cover the
    finished items. `undo_bytes` is the least size of the undo file, and 0 without one.
    """

    subject: BackfillSubject
    segments: list[SegmentCursor]
    counting: bool = False
    counts: dict[Verdict, int] = {}
    write_units: float = 0.0
    failed_bytes: int = 0
    overwrites: dict[Overwrite, int] = {}
    undo_bytes: int = 0

    def count(self, *verdicts: Verdict) -> int:
        """Count the items with any of the verdicts."""
        return sum(self.counts.get(each, 0) for each in verdicts)

    @property
    def scanned(self) -> int:
        """The items that the current pass has finished."""
        return self.count("remaining", "late", "checked") if self.counting else sum(self.counts.values())

    @property
    def is_done(self) -> bool:
        """Whether the current pass has finished all segments."""
        return all(each.done for each in self.segments)

    def summary(self, changed: str = "changed") -> str:
        """Return the counts of the first pass, such as "12 changed, 1 failed"."""
        others = (f", {self.count(each):,} {words}" for each, words in _WORDS.items() if self.count(each))
        return f"{self.count('changed'):,} {changed}{''.join(others)}"

    def overwrite_summary(self, label: str = "Values replaced") -> str:
        """Return a sentence such as "Values replaced: 12, of which 3 with another type; removed: 2."."""
        replaced, retyped, removed = (self.overwrites.get(each, 0) for each in get_args(Overwrite.__value__))
        text = f"{label}: {replaced:,}"
        if retyped:
            text += f", of which {retyped:,} with another type"
        if removed:
            text += f"; removed: {removed:,}"
        return f"{text}."

    def advance(self, segment: int, key: Item, outcome: ItemOutcome) -> None:
        """Count the segment's next item as finished."""
        self.segments[segment].after = key
        self.counts[outcome.verdict] = self.count(outcome.verdict) + 1
        self.write_units += outcome.units
        if outcome.change:
            for kind, _ in outcome.change.overwrites():
                self.overwrites[kind] = self.overwrites.get(kind, 0) + 1

    def start_counting(self) -> None:
        """Begin the final pass."""
        self.segments = [SegmentCursor() for _ in self.segments]
        self.counting = True


def encode_checkpoint(checkpoint: BackfillCheckpoint) -> dict[str, Any]:
    """Return the file's content, which later changes of the checkpoint do not affect."""
    return encode_progress(checkpoint, FORMAT)


def decode_checkpoint(data: bytes) -> BackfillCheckpoint:
    """Parse and verify the file's content. Raises ValueError with the end of a sentence about the file."""
    return decode_progress(data, BackfillCheckpoint, FORMAT)
