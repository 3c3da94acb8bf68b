"""Compares the data of a trial, a test's rerun with a fault, with that of undisturbed runs before and after it. Pure.

Ids and times differ between any two runs. So a value counts only if both undisturbed runs agree on it; since the trial
lies between them, that holds for slow clocks too. Items are compared without their keys, which may be random.

An item is flattened to `Values`, texts by path such as {"address.city": "Oslo"}. An `Exchange` is a recorded request.
Its `after` has the items that it wrote, by key, and its `site` is None if the test made it instead of the application.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import TypeAlias

from trizone.testing.check.model import Exchange, RecordedRun, Values

Bag: TypeAlias = Counter[frozenset[tuple[str, str]]]
"""A multiset of items, each as its pairs of path and value."""


class Mask:
    """A filter that hides the paths on whose values two lists of undisturbed items, or results, disagree."""

    def __init__(self, before: Iterable[Values], after: Iterable[Values]) -> None:
        first, second = _by_path(before), _by_path(after)
        self._paths = {path for path in first.keys() & second.keys() if first[path] != second[path]}
        # If only one run has a path, as in a map keyed by random ids, its whole top-level attribute is ignored.
        self._attributes = {path.partition(".")[0] for path in first.keys() ^ second.keys()}

    def bag(self, items: Iterable[Values]) -> Bag:
        """Return the items without what varies, and without their order."""
        return Counter(frozenset(self.visible(item).items()) for item in items)

    def visible(self, item: Values) -> Values:
        """Return the item with an empty text for each value that varies."""
        kept = (path for path in item if path.partition(".")[0] not in self._attributes)
        return {path: "" if path in self._paths else item[path] for path in kept}


def differs(disturbed: list[Values], before: list[Values], after: list[Values]) -> bool:
    """Return whether the undisturbed lists agree with each other, and not with the disturbed one."""
    mask = Mask(before, after)
    expected = mask.bag(before)
    return mask.bag(after) == expected and mask.bag(disturbed) != expected


def stored(run: RecordedRun, keys: set[str] | None = None) -> list[Values]:
    """Return the items as the application has left them: all that it has written, or those with these keys."""
    items = {key: item for each in run.exchanges if each.site is not None for key, item in each.after.items()}
    return [item for key, item in items.items() if keys is None or key in keys]


def written(exchanges: Iterable[Exchange]) -> list[Values]:
    """Return the items as these exchanges have left them."""
    return list({key: item for each in exchanges for key, item in each.after.items()}.values())


def _by_path(items: Iterable[Values]) -> dict[str, Counter[str]]:
    """Count how often each value occurs at each path."""
    values = defaultdict[str, Counter[str]](Counter)
    for item in items:
        for path, text in item.items():
            values[path][text] += 1
    return values
