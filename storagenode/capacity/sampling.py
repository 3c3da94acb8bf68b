"""Samples row keys in proportion to their weight, so that load reports show which keys are hot. Pure.

A weight is usually a request's capacity units. The sampler draws a random *gap*, the weight that must pass before the
next sample. So most requests cost their caller (`gate.py`) only one subtraction.
"""

from math import expm1
from random import Random
from typing import Final

from trizone.cluster.wire import admission_pb2

SAMPLES: Final = 32
"""About as many keys stand for the traffic of one report."""


class KeySampler:
    """Poisson sampling. Subtract each weight from `gap`, and call `add` when that is no longer positive.

    Light traffic is recorded exactly. The gaps grow with the traffic, and each key's expected weight stays true.
    """

    __slots__ = ("_mean_gap", "_random", "_samples", "gap")

    def __init__(self, random: Random) -> None:
        self._random = random
        self._samples: list[tuple[bytes, float]] = []
        self._mean_gap = self.gap = 0.0  # while the mean is 0, every key is recorded

    def add(self, key: bytes, weight: float) -> None:
        """Record the key whose weight ended the gap."""
        # The chance that an exponential gap ends within this weight. Dividing by it makes up for the skipped requests.
        probability = -expm1(-weight / self._mean_gap) if self._mean_gap else 1.0
        self._samples.append((key, weight / probability))
        if len(self._samples) > 2 * SAMPLES:
            self._thin(SAMPLES)
        self._draw_gap()

    def report(self, quota: int) -> admission_pb2.Samples:
        """Return at most twice `quota` keys for the traffic since the last report, and start over."""
        if len(self._samples) > 2 * quota:
            self._thin(quota)
        samples, self._samples = self._samples, []
        weights = [weight for _, weight in samples]
        # Aim at `quota` samples if the traffic stays the same. Exact recording goes on until it needs thinning.
        self._mean_gap = sum(weights) / quota if self._mean_gap else 0.0
        self._draw_gap()
        return admission_pb2.Samples(keys=[key for key, _ in samples], weights=weights)

    def _draw_gap(self) -> None:
        self.gap = self._mean_gap and self._mean_gap * self._random.expovariate(1)

    def _thin(self, count: int) -> None:
        """Merge neighbours until about `count` are left. A merged sample takes either key, by their weights."""
        self._mean_gap = sum(weight for _, weight in self._samples) / count
        kept = self._samples[:1]
        for key, weight in self._samples[1:]:
            last_key, held = kept[-1]
            if held >= self._mean_gap:
                kept.append((key, weight))
            else:
                kept[-1] = (key if self._random.random() * (held + weight) < weight else last_key, held + weight)
        self._samples = kept
