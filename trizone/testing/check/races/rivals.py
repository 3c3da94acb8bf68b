"""Learns from all tests which items the application deletes or changes, and proposes such writes as rivals. Pure.

An `ItemEffect` says what one write has done to one item. Its `entity` is the table and the constant parts of the key.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from trizone.testing.check.model import Exchange, ItemEffect, RecordedRun, RivalWrite, is_time, joint_depth
from trizone.testing.check.races.windows import calls_of, windows_of

CHANGES_TRIED: Final = 2
KNOWN_MAX: Final = 500
"""How many writes are remembered for one entity."""
_COLLECTIONS: Final = ('{"L"', '{"M"', '{"SS"', '{"NS"', '{"BS"')


class KnownWrites:
    """The deletes and changes that the application has made in any test."""

    def __init__(self) -> None:
        # By entity, and then by the changed attribute ("" for a delete) and the names of the item's attributes.
        self._writes = defaultdict[str, dict[tuple[str, frozenset[str]], RivalWrite]](dict)

    def learn(self, test: str, run: RecordedRun) -> None:
        """Remember the writes of a test's first run."""
        for call in calls_of(run):
            reads = {each.write.origin.request: each.read for each in windows_of(call)}
            for write in call:
                read = reads.get(write.origin.request)
                depth = joint_depth(write, read) if read else min(write.origin.forwarders, len(write.origin.callers))
                file, line, _ = write.stack[depth]
                rival = RivalWrite(
                    "change", author=f"{file}:{line}", test=test, is_conditional=write.condition == "other"
                )
                for effect in write.effects:
                    self._add(effect, rival, follows_read=read is not None)

    def _add(self, effect: ItemEffect, rival: RivalWrite, *, follows_read: bool) -> None:
        """Remember a variant of the rival for each thing that the effect has done."""
        known = self._writes[effect.entity]
        names = frozenset(effect.names)
        if len(known) >= KNOWN_MAX:
            return
        if effect.before and not effect.after:
            known.setdefault(("", names), replace(rival, action="delete"))
        if follows_read or effect.assigned is not None:  # a blind put is more likely a test's way to set up an item
            for name, values in effect.changes.items():
                known.setdefault((name, names), replace(rival, attribute=name, values=tuple(values)))

    def rivals(self, write: Exchange, effect: ItemEffect) -> Iterator[RivalWrite]:
        """Yield the writes that this one might undo.

        There are none if its condition may test a version, which the application's own rival would change as well.
        """
        if not (effect.before and effect.after) or any(_may_be_version(name, effect) for name in effect.conditioned):
            return
        grown = [name for name, values in effect.changes.items() if _is_resized(name, values, effect)]
        if grown:
            yield RivalWrite("member", grown[0], tuple(effect.changes[grown[0]]))
        known = self._writes[effect.entity].items()
        alike = {name: rival for (name, names), rival in known if _are_alike(names, frozenset(effect.names))}
        delete = alike.pop("", None)
        changes = [rival for name, rival in alike.items() if _is_written_back(name, effect) and any(rival.values)]
        yield from sorted(changes, key=lambda each: any(map(is_time, each.values)))[:CHANGES_TRIED]
        if delete and not write.condition:
            yield delete


def _may_be_version(name: str, effect: ItemEffect) -> bool:
    value = effect.before.get(name, "")
    return name in effect.changes or (name in effect.names and (is_time(value) or value.isdigit()))


def _is_resized(name: str, values: list[str], effect: ItemEffect) -> bool:
    """Return whether the write has changed the size of a list, set or map."""
    size = f"{name}.length"
    return any(each.startswith(_COLLECTIONS) for each in values) and effect.before.get(size) != effect.after.get(size)


def _is_written_back(name: str, effect: ItemEffect) -> bool:
    return name not in effect.changes and (effect.assigned is None or name in effect.assigned)


def _are_alike(names: frozenset[str], others: frozenset[str]) -> bool:
    """Return whether two items share most attributes. Their keys alone may not tell an order from a session."""
    return names == others or 2 * len(names & others) > min(len(names), len(others))
