"""Checks a partition's history against what other regions attest, once for each leader and region.

A replicator brings the other region's *attestations* (`attestations.py`). If the partition lacks a state that they
name, it *went back*, as when it was restored from a copy. Until it has passed, a leader neither sends to that region,
nor takes from it, nor lets it compare. The results are kept in memory, and hold for one Raft epoch.
"""

from collections.abc import Sequence
from typing import NamedTuple

from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.terms import TERMS_KEPT, NamedTerm, load_terms
from trizone.storagenode.storage.store import StoreRows

_Row = storage_pb2.RegionalRow


class _Delivery(NamedTuple):
    """Another region has received this partition's own writes to `keys`, up to a position of its present history."""

    keys: KeyRange
    position: int


class RegionRollCall:
    """The results on one partition's leader, by the origin number of the other region."""

    def __init__(self, store: StoreRows) -> None:
        self._store = store
        self._epoch = 0
        self._passed: dict[int, list[_Delivery]] = {}
        self._terms: list[NamedTerm] = []  # the last two
        self._partition, self._keys = 0, ALL_KEYS

    def has_passed(self, number: int) -> bool:
        """Return whether the current leader may deal with this region."""
        return number in self._passed and self._epoch == self._store.applied().epoch

    @property
    def term(self) -> int:
        """The id of the term in which the roll call passed; 0 if the partition was sealed before it named any."""
        return self._terms[-1].id if self._terms else 0

    def hear(
        self, number: int, testimonies: Sequence[storage_pb2.Testimony], partition: int, keys: KeyRange, sealed: bool
    ) -> bool:
        """Return whether the history has all that the region attests. Raises StoreBroken.

        The roll call has then passed, unless the leader has yet to name its term.
        """
        applied, terms = self._store.applied(), load_terms(self._store)
        if self._epoch != applied.epoch:
            self._epoch, self._passed = applied.epoch, {}
        self._passed.pop(number, None)
        ends = {term.id: term.last or applied.position for term in terms}
        forgotten = terms[0].last if len(terms) == TERMS_KEPT else 0
        deliveries = []
        for testimony in testimonies:
            for each in testimony.attestations:
                if sealed and not KeyRange(each.low, each.high).covers(keys.low, keys.high):
                    continue  # it is about a child
                if each.is_binding and each.position > ends.get(each.term, forgotten):
                    return False
                if each.delivered and each.term in ends:
                    witnessed = KeyRange(testimony.low, testimony.high)
                    deliveries.append(_Delivery(witnessed, min(each.delivered, ends[each.term])))
        if sealed or (terms and not terms[-1].last):
            self._passed[number] = deliveries
            self._terms, self._partition, self._keys = terms[-2:], partition, keys
        return True

    def attestations(self, position: int) -> list[storage_pb2.Attestation]:
        """Describe the state at this position, for another region to keep.

        The previous term is included, because a copy may end in it with changes that are only delivered now.
        """
        low, high = self._keys.low, self._keys.high
        return [
            storage_pb2.Attestation(
                partition=self._partition, low=low, high=high, term=term.id, position=term.last or position
            )
            for term in self._terms
        ]

    def receipt(self, number: int, key: bytes, position: int) -> storage_pb2.RegionalRow.Receipt:
        """Return whether the region has received this partition's own write of `key` at `position`.

        No clock takes part, so the answer also holds for a restored region whose time went back with it.
        """
        delivered = [each.position for each in self._passed[number] if key in each.keys]
        if delivered:
            return _Row.RECEIVED if position <= max(delivered) else _Row.UNCONFIRMED
        is_recent = len(self._terms) > 1 and position > self._terms[0].last
        return _Row.UNCONFIRMED if is_recent else _Row.UNKNOWN
