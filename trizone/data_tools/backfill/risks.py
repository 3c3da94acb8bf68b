"""Describes how a backfill would overwrite existing values, or concurrent writes in other regions. Pure.

A backfill rewrites a table's items. A `GuardedChange` is its planned write of one, from the item `old` to `new`.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Any, Final

from trizone.data_tools.backfill.changes import GuardedChange, Overwrite, key_text

WARNINGS_MAX: Final = 20
"""Further attributes share one warning of each kind, since a function may write any number of names."""
_ACTIONS: Final[dict[Overwrite, str]] = {
    "replaced": "replaces values of",
    "retyped": "changes the type of",
    "removed": "removes",
}
type _Topic = tuple[Overwrite, str]
"""What one warning is about. The name is empty for the attributes beyond `WARNINGS_MAX`."""


class OverwriteTally:
    """Counts the values that changes overwrite, by kind and attribute."""

    def __init__(self) -> None:
        self._counts = Counter[_Topic]()
        self._examples: dict[_Topic, str] = {}

    @property
    def retyped(self) -> set[str]:
        """The attributes whose type changes."""
        return {name for kind, name in self._counts if kind == "retyped"}

    @property
    def has_replacements(self) -> bool:
        """Whether any value is replaced, rather than removed."""
        return any(kind == "replaced" for kind, _ in self._counts)

    def add(self, change: GuardedChange) -> None:
        """Count the change's item."""
        topics = set()
        for topic, name in self._topics(change):
            topics.add(topic)
            if topic not in self._examples:
                self._examples[topic] = _example(change, topic[0], name)
        self._counts.update(topics)

    def warnings(self, items: int) -> list[str]:
        """Return a warning for each counted topic. `items` is the number of items that were checked."""
        return [
            f"{_opening(topic)} in {count:,} of {items:,} items checked, such as {self._examples[topic]}."
            for topic, count in sorted(self._counts.items())
        ]

    def new_replacement(self, change: GuardedChange) -> str:
        """Name a value that the change replaces in an attribute that was not counted, or return "" if there is none."""
        for topic, name in self._topics(change):
            if topic[0] == "replaced" and topic not in self._examples:
                return f"{name[:100]!r} in {_example(change, 'replaced', name)}"
        return ""

    def _topics(self, change: GuardedChange) -> Iterator[tuple[_Topic, str]]:
        """Yield the topic and the attribute's name for each value that the change overwrites."""
        for kind, name in change.overwrites():
            is_named = (kind, name) in self._examples or len(self._examples) < WARNINGS_MAX
            yield (kind, name if is_named else ""), name


def _opening(topic: _Topic) -> str:
    kind, name = topic
    return f"Warning: the backfill {_ACTIONS[kind]} {repr(name[:100]) if name else 'further attributes'}"


def _example(change: GuardedChange, kind: Overwrite, name: str) -> str:
    key = key_text(change.request["Key"])[:300]
    if kind != "retyped":
        return key
    old_type = next(iter(change.old[name]))
    new_type = next(iter(change.new[name]))
    return f"{key}, from {old_type} to {new_type}"


def eventual_regions(description: dict[str, Any]) -> set[str]:
    """Return the regions of a described table's replicas, unless they are strongly consistent."""
    if description.get("MultiRegionConsistency") == "STRONG":  # DynamoDB omits EVENTUAL
        return set()
    replicas = description.get("Replicas") or description.get("ReplicationGroup") or ()
    return {str(each.get("RegionName")) for each in replicas if each.get("ReplicaStatus") != "CREATION_FAILED"}


def replication_risk(regions: set[str], own: str) -> str:
    """Return the risk and its remedy if the table has eventually consistent replicas in `regions` beside its `own`."""
    if not (others := sorted(regions - {own})):
        return ""
    return (
        "This is a global table with eventual consistency, so a change of an item can undo a concurrent write to any "
        f"of its attributes in {', '.join(others)}. Send all writes to {own} meanwhile, and add --single-region-writes."
    )
