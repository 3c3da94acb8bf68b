"""The decayed load of each partition, from the totals and sampled keys that its replicas report. Pure.

service.py adds the reports. The results decide where a hot partition splits, and show users their hot keys.

A row key begins with the hash of its partition key (`HASH_SIZE` bytes), and the items with one hash form a
*collection*. Load is demand in capacity units, so it includes throttled (*refused*) requests. Among the sampled keys,
a write unit counts `WRITE_WEIGHT` times as much as a read unit.
"""

import math
from collections import Counter
from collections.abc import Container
from typing import Final

from trizone.autoadmin.admission.sketches import KeyHistogram, TopKeys
from trizone.autoadmin.catalog.recorded_load import RecordedRate
from trizone.cluster.load import WRITE_WEIGHT, Load
from trizone.cluster.wire import admission_pb2
from trizone.dynamo.keys import HASH_SIZE

HALF_LIFE_SECONDS: Final = 30.0
IDLE_SECONDS: Final = 10 * HALF_LIFE_SECONDS
"""A partition without load for this long is forgotten."""
_MEAN_LIFE: Final = HALF_LIFE_SECONDS / math.log(2)
_TRENDS_MAX: Final = 64
LATEST_SECONDS: Final = 6.0
"""The mean life of a second average, which shows soon that a load has ended. It spans three reports of a node."""
ENDED_SHARE: Final = 0.5
"""A load has ended when that average is below this share of the first."""


class _Trend:
    """Detects a collection whose sort keys only rise. A split would not help it, as all writes would go to one side.

    `rising` is a moving average of the share of writes whose key is above `highest`, the highest key seen before.
    """

    __slots__ = ("highest", "rising")

    def __init__(self) -> None:
        self.highest, self.rising = b"", 0.0

    def add(self, keys: list[bytes]) -> None:
        """Count one report's keys. They are not compared with each other, as concurrent writers arrive out of order."""
        above = sum(key > self.highest for key in keys) / len(keys)
        self.rising += (above - self.rising) / 4
        self.highest = max(self.highest, *keys)


class _PartitionLoad:
    """One partition's exponentially decayed sums and sketches of keys.

    It uses forward decay: instead of shrinking all stored weights as time passes, it inflates each new one by the
    inverse of the decay since `_origin`. Readers multiply by `_decay`. `_rescale` moves the origin to prevent overflow.
    """

    def __init__(self, now: float) -> None:
        self.reported_at = self._origin = self._began_at = now
        self._latest = 0.0  # the traffic as of `reported_at`, decayed by `LATEST_SECONDS`
        self._sums = dict.fromkeys(("read", "write", "refused", "sampled", "refused_write", "followers_read"), 0.0)
        self._histogram = KeyHistogram()
        self._items, self._collections = TopKeys(), TopKeys()
        self._throttled_items, self._throttled_collections = TopKeys(), TopKeys()
        self._trends: dict[bytes, _Trend] = {}

    def add(self, usage: admission_pb2.PartitionUsage, now: float, *, is_follower: bool) -> None:
        if now - self._origin > IDLE_SECONDS:
            self._rescale(now)
        self._latest = self._latest_at(now)
        self.reported_at, growth = now, 1 / self._decay(now)
        for name, traffic, factor in (("read", usage.read, growth), ("write", usage.write, WRITE_WEIGHT * growth)):
            self._sums[name] += (traffic.consumed + traffic.refused) * growth
            self._latest += (traffic.consumed + traffic.refused) * factor / growth / LATEST_SECONDS
            self._sums["refused"] += traffic.refused_here * growth  # only what the partition's own limit refused
            for key, weight in zip(traffic.samples.keys, traffic.samples.weights, strict=True):
                self._add_sample(key, weight * factor)
        self._sums["refused_write"] += usage.write.refused * growth
        if is_follower:
            self._sums["followers_read"] += (usage.read.consumed + usage.read.refused) * growth
        for key, weight in zip(usage.throttled.keys, usage.throttled.weights, strict=True):
            self._throttled_items.add(key, weight * growth)
            self._throttled_collections.add(key[:HASH_SIZE], weight * growth)
        self._follow_trends(list(usage.write.samples.keys))

    def _add_sample(self, key: bytes, weight: float) -> None:
        self._sums["sampled"] += weight
        self._histogram.add(key, weight)
        self._items.add(key, weight)
        self._collections.add(key[:HASH_SIZE], weight)

    def _follow_trends(self, keys: list[bytes]) -> None:
        """Update the trends of the two collections that a report writes most. `_trends` is an LRU cache."""
        for hash_, _ in Counter(key[:HASH_SIZE] for key in keys).most_common(2):
            trend = self._trends[hash_] = self._trends.pop(hash_, _Trend())
            trend.add([key for key in keys if key.startswith(hash_)])
            if len(self._trends) > _TRENDS_MAX:
                del self._trends[next(iter(self._trends))]

    def _decay(self, now: float) -> float:
        return math.exp((self._origin - now) / _MEAN_LIFE)

    def _rescale(self, now: float) -> None:
        factor, self._origin = self._decay(now), now
        self._sums = {name: value * factor for name, value in self._sums.items()}
        self._histogram.scale(factor)
        for sketch in (self._items, self._collections, self._throttled_items, self._throttled_collections):
            sketch.scale(factor)

    def totals(self, now: float) -> Load:
        """Return the rates, without keys. A steady rate adds up to a decayed sum of `_MEAN_LIFE` times that rate."""
        per_second = self._decay(now) / _MEAN_LIFE
        return Load(
            self._sums["read"] * per_second, self._sums["write"] * per_second, self._sums["refused"] * per_second
        )

    def _latest_at(self, now: float) -> float:
        return self._latest * math.exp((self.reported_at - now) / LATEST_SECONDS)

    def lasting(self, now: float) -> RecordedRate | None:
        """Return the rates, or None if the load has ended.

        They are averages since the first report, so that the child of a split compares fairly with older partitions.
        Throttled writes count as reads of the same weight, since they never reach a follower.
        """
        covered = 1 - math.exp(-max(now - self._began_at, LATEST_SECONDS) / _MEAN_LIFE)
        sums, per_second = self._sums, self._decay(now) / _MEAN_LIFE / covered
        read, write = sums["read"] + WRITE_WEIGHT * sums["refused_write"], sums["write"] - sums["refused_write"]
        share = sums["followers_read"] / read if read else 0.0
        load = RecordedRate(read * per_second, write * per_second, followers_share=share)
        return load if self._latest_at(now) >= ENDED_SHARE * load.traffic else None

    def hottest_share(self) -> float:
        return next((share for _, share in self._collections.top(1 / (self._sums["sampled"] or 1))), 0.0)

    def load(self, now: float) -> Load:
        """Return the rates and keys. `top(factor)` gives (key, weight * factor) pairs, the heaviest first."""
        totals, per_second, share = self.totals(now), self._decay(now) / _MEAN_LIFE, 1 / (self._sums["sampled"] or 1)
        collections = self._collections.top(share)
        trend = self._trends.get(collections[0][0]) if collections else None
        return Load(
            totals.read,
            totals.write,
            totals.refused,
            histogram=self._histogram.shares(),
            items=self._items.top(share),
            collections=collections,
            rising=trend.rising if trend else 0.0,
            throttled_items=self._throttled_items.top(per_second),
            throttled_collections=self._throttled_collections.top(per_second),
        )


class Loads:
    """Load by partition id. Times are seconds of one monotonic clock."""

    def __init__(self) -> None:
        self._partitions: dict[int, _PartitionLoad] = {}

    def add(self, usage: admission_pb2.PartitionUsage, now: float, *, is_follower: bool = False) -> None:
        """Count one replica's report."""
        if usage.partition not in self._partitions:
            self._partitions[usage.partition] = _PartitionLoad(now)
        self._partitions[usage.partition].add(usage, now, is_follower=is_follower)

    def of(self, partition: int, now: float) -> Load:
        """One partition's load, with its keys."""
        known = self._partitions.get(partition)
        return known.load(now) if known else Load()

    def all(self, now: float) -> dict[int, Load]:
        """The rates of all partitions with recent load. Only `of` computes the keys."""
        self.expire(now)
        return {partition: known.totals(now) for partition, known in self._partitions.items()}

    def lasting(self, now: float) -> dict[int, RecordedRate]:
        """The rates of the partitions whose load goes on."""
        return {partition: load for partition, known in self._partitions.items() if (load := known.lasting(now))}

    def hottest_share(self, partition: int) -> float:
        """The share of a partition's load that its hottest partition key has."""
        known = self._partitions.get(partition)
        return known.hottest_share() if known else 0.0

    def keep_only(self, partitions: Container[int]) -> None:
        """Forget the partitions that have left the catalog."""
        self._partitions = {each: known for each, known in self._partitions.items() if each in partitions}

    def expire(self, now: float) -> None:
        """Forget idle partitions."""
        self._partitions = {
            partition: known for partition, known in self._partitions.items() if now - known.reported_at < IDLE_SECONDS
        }
