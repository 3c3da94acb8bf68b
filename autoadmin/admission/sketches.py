"""Bounded summaries of weighted keys: the heaviest ones, and their distribution in key order. Pure.

loads.py keeps them for each partition, to find its hot keys and the key at which a split would halve its load.
"""

from typing import Final

from trizone.cluster.load import Weights

TOP_KEYS: Final = 32
BINS: Final = 64


class TopKeys:
    """A Misra-Gries sketch. It holds every key that has more than 1 / `TOP_KEYS` of the weight.

    The reported weight is what a key received since it entered the sketch, so it is never too high.
    """

    def __init__(self) -> None:
        self._weights: dict[bytes, float] = {}
        self._floors: dict[bytes, float] = {}  # the most that a key may have had before it entered
        self._floor = 0.0  # the most that any evicted key may have had, and so the floor of the next new key

    def add(self, key: bytes, weight: float) -> None:
        """Count a key."""
        self._weights[key] = self._weights.get(key, 0.0) + weight
        self._floors.setdefault(key, self._floor)
        if len(self._weights) > 2 * TOP_KEYS:
            # Keep the `TOP_KEYS` with the highest possible weight. `dropped` has (that bound, key), in rising order.
            dropped = sorted((self._floors[each] + held, each) for each, held in self._weights.items())[:-TOP_KEYS]
            self._floor = dropped[-1][0]
            for _, each in dropped:
                del self._weights[each], self._floors[each]

    def scale(self, factor: float) -> None:
        """Multiply all weights."""
        self._weights, self._floors = _scaled(self._weights, factor), _scaled(self._floors, factor)
        self._floor *= factor

    def top(self, factor: float = 1.0) -> Weights:
        """The keys with their weights times `factor`, heaviest first."""
        return tuple(sorted(_scaled(self._weights, factor).items(), key=lambda pair: -pair[1])[:TOP_KEYS])


class KeyHistogram:
    """A histogram over row keys with bins of about equal weight, so that bins are narrow where the load is high.

    Light neighbours merge into the one at their weighted median, which keeps the weight from drifting to one side.
    """

    def __init__(self) -> None:
        self._weights: dict[bytes, float] = {}

    def add(self, key: bytes, weight: float) -> None:
        """Count a key."""
        self._weights[key] = self._weights.get(key, 0.0) + weight
        if len(self._weights) > 3 * BINS:
            self._merge()

    def scale(self, factor: float) -> None:
        """Multiply all weights."""
        self._weights = _scaled(self._weights, factor)

    def shares(self) -> Weights:
        """Each bin's key and share of the weight, in key order."""
        total = sum(self._weights.values())
        return tuple(sorted(_scaled(self._weights, 1 / total).items())) if total else ()

    def _merge(self) -> None:
        """Merge runs of neighbouring keys that together have at most 1 / `BINS` of the weight.

        That leaves at most 2 * `BINS` + 1 bins, as any two neighbours then exceed the limit together.
        """
        limit, held = sum(self._weights.values()) / BINS, 0.0
        bins: list[list[tuple[bytes, float]]] = []
        for key, weight in sorted(self._weights.items()):
            if not bins or held + weight > limit:
                bins.append([])
                held = 0.0
            bins[-1].append((key, weight))
            held += weight
        self._weights = dict(map(_merged, bins))


def _merged(members: list[tuple[bytes, float]]) -> tuple[bytes, float]:
    """Return the key at the weighted median of these (key, weight) pairs, and their total weight."""
    total, below = sum(weight for _, weight in members), 0.0
    for key, weight in members[:-1]:
        below += weight
        if below > total / 2:
            return key, total
    return members[-1][0], total


def _scaled(weights: dict[bytes, float], factor: float) -> dict[bytes, float]:
    return {key: weight * factor for key, weight in weights.items()}
