"""The format of a backfill's undo file, and the values that its records restore. Pure.

Each line is JSON: {"undo_format": 1, "checksum": …, "record": …}. The checksum is the CRC-32 of the record as compact
JSON with sorted keys. The first record is an `UndoHeader`, and the others are `UndoRecord`s in the order of the writes.
"""

import codecs
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import msgspec

from trizone.data_tools.backfill.changes import GuardedChange, ProposedItem
from trizone.data_tools.backfill.checkpoint import BackfillSubject
from trizone.dynamo.values import AttributeValue, Item
from trizone.toolkit.local.checkpoint_format import checksum

FORMAT: Final = 1
_START: Final = b'{"undo_format":'


class UndoHeader(msgspec.Struct, frozen=True):
    """The backfill that wrote the file."""

    subject: BackfillSubject
    is_function: bool


class UndoRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """The attributes that a write was about to change. One that only `old` or only `new` has is removed or added.

    A record with `withdrawn` instead says that the previous write of the key was not applied.
    """

    key: Item
    old: Item = {}
    new: Item = {}
    withdrawn: bool = False


def record_of(change: GuardedChange) -> UndoRecord:
    """Return the record that undoes the change."""
    old = {name: change.old[name] for name in change.names if name in change.old}
    new = {name: change.new[name] for name in change.names if name in change.new}
    return UndoRecord(change.key, old, new)


def encode_line(record: UndoHeader | UndoRecord) -> bytes:
    """Return the record's line."""
    content = msgspec.to_builtins(record)
    return msgspec.json.encode({"undo_format": FORMAT, "checksum": checksum(content), "record": content}) + b"\n"


def decode_line[Record: (UndoHeader, UndoRecord)](line: bytes, kind: type[Record]) -> Record:
    """Parse and verify a line. Raises ValueError with the end of a sentence about it."""
    try:
        match msgspec.json.decode(line.removeprefix(codecs.BOM_UTF8)):
            case {"undo_format": int(version)} if version > FORMAT:
                problem = "is from a newer version of Trizone"
            case {"undo_format": 1, "checksum": expected, "record": content} if expected == checksum(content):
                return msgspec.convert(content, kind)
            case _:
                raise ValueError
    except ValueError, RecursionError, msgspec.MsgspecError:
        problem = "is damaged" if kind is UndoRecord else "is damaged, or is not the start of an undo file in UTF-8"
    raise ValueError(problem)


def is_cut_line(line: bytes) -> bool:
    """Return whether an invalid line is what an interrupted write leaves. A power cut may leave zeros."""
    if b"\n" in line or b"\r" in line:
        return False
    beginning = line.rstrip(b"\0")[: len(_START)]
    if not _START.startswith(beginning):
        return False
    for whole in (line, line[:-1]):  # a line that is complete, but for its line end, is damaged
        with suppress(ValueError, RecursionError, msgspec.MsgspecError):
            msgspec.json.decode(whole)
            return False
    return True


class ItemRestoration:
    """The `Transform` that undoes the records of one item, given in their order. None stands for an absent attribute.

    It restores each attribute that still has the backfill's value, or with `whole_item` none unless all do. Each
    call sets `kept` to the attributes that the application has changed since, and `left` to the others that are not
    restored because of `whole_item`. It is false if all records were withdrawn.
    """

    def __init__(self, records: Iterable[UndoRecord], *, whole_item: bool) -> None:
        applied: list[UndoRecord] = []
        for record in records:
            if not record.withdrawn:
                applied.append(record)
            elif applied:
                applied.pop()
        self._original: dict[str, AttributeValue | None] = {}
        self._written: dict[str, AttributeValue | None] = {}
        for record in applied:
            for name in record.old.keys() | record.new.keys():
                # If two runs wrote a value and the application did not in between, the first has the original.
                if name not in self._written or self._written[name] != record.old.get(name):
                    self._original[name] = record.old.get(name)
                self._written[name] = record.new.get(name)
        self._whole_item = whole_item
        self.kept: list[str] = []
        self.left: list[str] = []

    def __bool__(self) -> bool:
        return bool(self._written)

    def __call__(self, item: Item) -> ProposedItem:
        """Return the item with the original values."""
        differing = sorted(name for name, value in self._original.items() if item.get(name) != value)
        self.kept = [name for name in differing if item.get(name) != self._written[name]]
        restorable = [name for name in differing if name not in self.kept]
        self.left = restorable if self._whole_item and self.kept else []
        values: dict[str, AttributeValue | None] = {**item}
        if not self.left:
            for name in restorable:
                values[name] = self._original[name]
        return ProposedItem({name: value for name, value in values.items() if value is not None}, self._written.keys())
