"""Throttles and counts either the reads or the writes of one partition. Pure.

A request must pass several token buckets: the table's, the account's and the partition's own. A bucket admits requests
once the time is past its `empty_at`, and may go into debt. `meters.py` sets a gate's buckets.

The gate also samples keys for the load reports to auto-admin, the control plane. A sampler's `gap` is the weight left
until its next sample. The gate subtracts from it directly, which saves a call on most requests.
"""

from collections.abc import Callable, Sequence
from random import Random

from trizone.cluster.wire import admission_pb2, storage_pb2
from trizone.storagenode.capacity.buckets import Bucket
from trizone.storagenode.capacity.sampling import KeySampler
from trizone.storagenode.capacity.usage import Units


class CapacityGate:
    """The buckets and counters of one partition's reads or writes.

    `buckets` maps each bucket to the failure that it causes, and ends with the partition's `own`.
    It is empty without throttling. `on_use` is called at the first use after each report.
    """

    __slots__ = (
        "_consumed", "_keys", "_now", "_on_use", "_refused", "_refused_here", "_throttled_keys", "_totals",
        "buckets", "own",
    )  # fmt: skip

    def __init__(
        self,
        totals: Units,
        throttled_keys: KeySampler,
        now: Callable[[], float],
        random: Random,
        on_use: Callable[[], None],
    ) -> None:
        self.buckets: dict[Bucket, storage_pb2.Failure] = {}
        self.own: Bucket | None = None
        self._totals = totals
        self._keys, self._throttled_keys = KeySampler(random), throttled_keys
        self._now = now
        self._on_use = on_use
        # Units since the last report. `_refused_here` are those that the partition's own bucket has refused.
        self._consumed = self._refused = self._refused_here = 0.0

    def admit(self, key: bytes, units: float) -> storage_pb2.Failure | None:
        """Charge a request, or return the failure that throttles it."""
        if self.buckets:
            now = self._now()
            for bucket in self.buckets:
                if now <= bucket.empty_at:
                    return self.refuse(bucket, key, units)
            for bucket in self.buckets:
                bucket.spend(units, now)
        self.count(key, units)
        return None

    def admit_first(self, keys: Sequence[bytes], units: Sequence[float]) -> int:
        """Charge requests until one would be throttled, and return how many. That one is not counted as refused."""
        if not self.buckets:
            self.count_each(keys, units, sum(units))
            return len(keys)
        for admitted, key in enumerate(keys):
            if self.exhausted() is not None:
                return admitted
            self.charge(key, units[admitted])
        return len(keys)

    def admit_all(self, costs: Sequence[tuple[bytes, float]]) -> storage_pb2.Failure | None:
        """Like `admit`, for the keys and units of a transaction: all or none."""
        bucket = self.exhausted()
        for key, units in costs:
            if bucket is None:
                self.charge(key, units)
            else:
                self.refuse(bucket, key, units)
        return None if bucket is None else self.buckets[bucket]

    def exhausted(self) -> Bucket | None:
        """The first bucket that admits nothing now."""
        now = self._now()
        for bucket in self.buckets:
            if now <= bucket.empty_at:
                return bucket
        return None

    def charge(self, key: bytes, units: float) -> None:
        """Charge a request that was admitted before its cost was known."""
        if self.buckets:
            now = self._now()
            for bucket in self.buckets:
                bucket.spend(units, now)
        self.count(key, units)

    def count(self, key: bytes, units: float) -> None:
        """Count consumed units for metrics and load, without touching the buckets."""
        if not self._consumed:
            self._on_use()
        self._consumed += units
        self._totals.consumed += units
        keys = self._keys
        keys.gap -= units
        if keys.gap <= 0:
            keys.add(key, units)

    def count_each(self, keys: Sequence[bytes], units: Sequence[float], total: float) -> None:
        """Count several requests. Their keys are visited only if one of them is due as a sample."""
        if self._keys.gap > total:
            self.count(b"", total)  # no sample is due, so the key is not used
        else:
            for key, each in zip(keys, units, strict=True):
                self.count(key, each)

    def refuse(self, bucket: Bucket, key: bytes, units: float) -> storage_pb2.Failure:
        """Record that one of this gate's buckets throttled a request, and return the failure."""
        bucket.refuse(units)
        self.count_refused(bucket, key, units)
        return self.buckets[bucket]

    def count_refused(self, bucket: Bucket, key: bytes, units: float) -> None:
        """Count a throttle event. Refused units are load too, or the demand would stay hidden."""
        self._on_use()
        self._refused += units
        if bucket is self.own:
            self._refused_here += units
        events, cause = self._totals.throttled, bucket.limit.cause
        events[cause] = events.get(cause, 0) + 1
        for sampler, weight in ((self._keys, units), (self._throttled_keys, 1.0)):
            sampler.gap -= weight
            if sampler.gap <= 0:
                sampler.add(key, weight)

    def report(self, quota: int) -> admission_pb2.Traffic:
        """Return the traffic since the last report, with about `quota` sampled keys, and reset it."""
        traffic = admission_pb2.Traffic(
            consumed=self._consumed,
            refused=self._refused,
            refused_here=self._refused_here,
            samples=self._keys.report(quota),
        )
        self._consumed = self._refused = self._refused_here = 0.0
        return traffic
