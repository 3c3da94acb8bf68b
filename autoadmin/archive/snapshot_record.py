"""Keeps the progress of an unfinished snapshot in its table's manifest, so that the next leader can go on from there.

A snapshot is copied in *parts*, each a range of keys (snapshot_part.py). For each part that has begun, the manifest
names one list of *runs*, the objects with its items, and has its `CopiedKeys`. That contains keys of items, so it is
encrypted if the table is.
"""

import contextlib
from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from trizone.autoadmin.archive.snapshot_part import CopiedKeys, PartCopy
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive.encoding import ArchiveDamagedError, ArchiveKeyError
from trizone.cluster.archive.manifest import Run, RunList, UnfinishedSnapshot
from trizone.cluster.encryption.envelope import EnvelopeError

GROWTH_DIVISOR: Final = 64
"""A part's list is written again once it lacks one in so many runs, so the lists cost little beside the runs."""

_PARTS: Final = msgspec.msgpack.Decoder(list[CopiedKeys])


class PartState(NamedTuple):
    """How far a part had come at one moment, and its runs of that moment."""

    progress: CopiedKeys
    runs: list[Run]


class _RecordedPart(NamedTuple):
    progress: CopiedKeys
    listed: RunList
    last_run: str


class SnapshotRecord:
    """The recorded progress of the snapshot that began at `first`. Its coroutines raise ObjectStoreError."""

    def __init__(self, writer: TableWriter, first: int) -> None:
        self._writer = writer
        self._first = first
        self._place = b"archive/unfinished/%d" % first  # binds the encrypted progress to its purpose
        self._parts: dict[bytes, _RecordedPart] = {}  # by their lowest keys

    async def load(self, unfinished: UnfinishedSnapshot) -> list[PartState]:
        """Return the recorded parts in key order. One whose list is damaged is left out, and so is copied again."""
        folder, packed = self._writer.folder, unfinished.parts
        if (cipher := await folder.cipher(self._writer.saved.keys)) is not None:
            try:
                packed = cipher.open(packed, self._place)
            except EnvelopeError:
                raise ArchiveKeyError("The unfinished snapshot is encrypted with another key") from None
        states = []
        for progress, listed in zip(_PARTS.decode(packed), unfinished.lists, strict=True):
            with contextlib.suppress(ArchiveDamagedError):
                runs = await folder.runs(listed)
                states.append(PartState(progress, runs[: progress.runs]))
                self._parts[progress.low] = _RecordedPart(progress, listed, runs[-1].name)
        return states

    def lacks(self, part: PartCopy) -> bool:
        """Return whether the part has made so much progress that it is worth recording."""
        now, recorded = part.progress, self._parts.get(part.progress.low)
        if not now.runs or recorded is None:
            return now.runs > 0
        then = recorded.progress
        has_grown = now.runs - then.runs > then.runs // GROWTH_DIVISOR
        has_passed = now.verified_to != then.verified_to and (part.is_read or then.unverified is not None)
        return has_grown or has_passed or now.rounds != then.rounds

    def lacking_bytes(self, part: PartCopy) -> int:
        """Return the size before compression of the part's unrecorded runs, if they are worth recording."""
        if not self.lacks(part):
            return 0
        recorded = self._parts.get(part.progress.low)
        return sum(run.raw_size for run in part.runs[recorded.progress.runs if recorded else 0 :])

    async def save(self, states: Sequence[PartState], parts: Sequence[PartCopy]) -> None:
        """Write a manifest with these states of some parts. `parts` are all as they are now, in key order."""
        writer, recorded = self._writer, dict(self._parts)
        lists = await writer.put_lists([each.runs for each in states if not self._has_list(each)], self._first)
        for state in states:
            low = state.progress.low
            listed = recorded[low].listed if self._has_list(state) else lists.pop(0)
            recorded[low] = _RecordedPart(state.progress, listed, state.runs[-1].name)
        kept = []
        for part in parts:
            if (each := recorded.get(part.progress.low)) is not None:
                # After a split, a part goes back, and may give keys that it had read to a new part.
                kept.append(each._replace(progress=each.progress.gone_back()) if _overlaps(each, part) else each)
        packed = msgspec.msgpack.encode([each.progress for each in kept])
        if (cipher := await writer.folder.cipher(writer.saved.keys)) is not None:
            packed = cipher.seal(packed, self._place)
        unfinished = UnfinishedSnapshot(self._first, tuple(each.listed for each in kept), packed)
        await writer.save(replace(writer.saved, unfinished=unfinished))
        self._parts = recorded

    def _has_list(self, state: PartState) -> bool:
        recorded = self._parts.get(state.progress.low)
        return recorded is not None and recorded.last_run == state.runs[-1].name


def _overlaps(recorded: _RecordedPart, part: PartCopy) -> bool:
    return recorded.progress.position > part.high
