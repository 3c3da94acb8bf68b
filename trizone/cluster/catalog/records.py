"""Stores typed records of many kinds, such as jobs and backups, in the catalog.

A new kind needs only a struct and one `RecordKind`, such as `BACKUPS = RecordKind("backup", Backup)`. Any process then
reads it with `BACKUPS.get(topology.records, record_id)`. Changes go through auto-admin.

The catalog stores and distributes the bodies as opaque JSON, so a process carries kinds that it does not know.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import cast

import msgspec


@dataclass(frozen=True, slots=True)
class CatalogRecord:
    """One record and the catalog version of its last change. `key` is "KIND/ID"."""

    key: str
    body: bytes
    version: int = 0
    decoded: list[object] = field(default_factory=list, init=False, compare=False, repr=False)
    """Caches the decoded value after its first use. It is a list of at most one, because the record is frozen."""


type Records = Mapping[str, Mapping[str, CatalogRecord]]
"""All records, by kind and then by id. The mapping of a kind keeps its identity until one of its records changes."""


class RecordKind[Value]:
    """Typed access to the records of one kind. `name` is stored, so it never changes."""

    def __init__(self, name: str, value_type: type[Value]) -> None:
        assert "/" not in name
        self.name = name
        self._decoder = msgspec.json.Decoder(value_type)

    def key(self, record_id: str) -> str:
        """Return the record's key in the catalog, "KIND/ID"."""
        return f"{self.name}/{record_id}"

    def get(self, records: Records, record_id: str) -> Value | None:
        """Return the decoded value of one record, or None if it does not exist."""
        record = records.get(self.name, {}).get(record_id)
        return None if record is None else self.value(record)

    def all(self, records: Records) -> dict[str, Value]:
        """Return the decoded values of all records of this kind, by id."""
        return {record_id: self.value(record) for record_id, record in records.get(self.name, {}).items()}

    def value(self, record: CatalogRecord) -> Value:
        """Return the record's decoded body, which all callers share. Raises msgspec.DecodeError."""
        if not record.decoded:
            record.decoded.append(self._decoder.decode(record.body))
        return cast("Value", record.decoded[0])

    def encode(self, value: Value | None) -> bytes:
        """Return the body to store for a value. It is empty for None, which stands for a missing record."""
        return b"" if value is None else msgspec.json.encode(value)


def find_record(records: Records, key: str) -> CatalogRecord | None:
    """Return the record with the key "KIND/ID", or None."""
    kind, _, record_id = key.partition("/")
    return records.get(kind, {}).get(record_id)


def each_record(records: Records) -> Iterator[CatalogRecord]:
    """Iterate over the records of all kinds."""
    return (record for of_kind in records.values() for record in of_kind.values())


def merge_records(known: Records, changed: Iterable[CatalogRecord], removed: Iterable[str] = ()) -> Records:
    """Return `known` with the keys in `removed` deleted and the `changed` records stored, without modifying it.

    Removals come first, because a removed key can be used again. Only the kinds that change are copied, and a kind
    without records is dropped.
    """
    copies: dict[str, dict[str, CatalogRecord]] = {}
    for key, record in {**dict.fromkeys(removed), **{each.key: each for each in changed}}.items():
        kind, _, record_id = key.partition("/")
        if kind not in copies:
            copies[kind] = dict(known.get(kind, {}))
        if record is None:
            copies[kind].pop(record_id, None)
        else:
            copies[kind][record_id] = record
    return {kind: records for kind, records in {**known, **copies}.items() if records} if copies else known
