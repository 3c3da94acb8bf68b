"""Remembers a partition's recent operation ids, so that a retried write executes once.

An *operation id* is the same in every attempt at a write. A client's first attempt also has a *tag*, and is remembered
under a second, *tagged* id too, so that `deduplication.py` can tell it from a new write that reuses the id.

Ids are kept in two generations, each of which spans 90 s of the partition's own clock (the timestamps of its entries).
Starting a new one drops the older, so an id is remembered for at least one generation and at most two.
Generations begin at whole multiples of 90 s, so that replicas, restarts and copies of a store agree on them.
Only a batch that spans such a time differs: all its ids belong to the later generation.
Only writes advance that clock, so a quiet partition forgets its ids by an entry (`upkeep/retry_expiry.py`).

Setting the clock back, a *rewind*, forgets nothing, and neither does a jump back to the time before the rewind. Any
other jump forward counts as time that has passed, so a retry across it can execute again.
"""

import struct
from collections.abc import Iterable, Sequence
from typing import Final

GENERATION_MS: Final = 90_000
IDS_PER_GENERATION_MAX: Final = 4_000_000
"""22,000 first attempts a second. At higher rates a generation ends early to bound memory, so ids expire sooner."""

_BUCKET_BITS: Final = 14
_BUCKET_MASK: Final = (1 << _BUCKET_BITS) - 1
_SLOT: Final = struct.Struct("<QI")
_SLOT_BYTES: Final = _SLOT.size
_ID: Final = struct.Struct("<Q")

_pack = _SLOT.pack


def tagged(operation_id: int, tag: int) -> int:
    """The second id of a first attempt with this 32-bit tag; 0 without a tag. It keeps the lower half."""
    return operation_id ^ (tag << 32) if tag else 0


def is_tagged(other: int, operation_id: int) -> bool:
    """Whether `other` is this id with some tag. It compares only 32 bits, so both must be of the same entry."""
    return other != operation_id and not (other ^ operation_id) & 0xFFFFFFFF


class _Generation:
    """Ids in buckets by their low bits, each with its position's distance from the generation's first.

    That is 12 bytes for each, where a dict of integers would take 170.
    """

    __slots__ = ("buckets", "count", "first_position", "number")

    def __init__(self, number: int, first_position: int) -> None:
        self.number = number
        self.first_position = first_position
        self.count = 0
        self.buckets: dict[int, bytearray] = {}

    def find(self, operation_id: int) -> int | None:
        bucket = self.buckets.get(operation_id & _BUCKET_MASK)
        if bucket is None:
            return None
        wanted = _ID.pack(operation_id)
        at = bucket.rfind(wanted)
        while at >= 0:
            if at % _SLOT_BYTES == 0:  # otherwise the bytes match by chance, across two fields
                distance: int = _SLOT.unpack_from(bucket, at)[1]
                return self.first_position + distance
            at = bucket.rfind(wanted, 0, at + _ID.size - 1)
        return None

    def has_tagged(self, operation_id: int, position: int) -> bool:
        bucket, wanted = self.buckets.get(operation_id & _BUCKET_MASK, b""), position - self.first_position
        for at in reversed(range(0, len(bucket), _SLOT_BYTES)):
            other, distance = _SLOT.unpack_from(bucket, at)
            if distance < wanted:  # slots are in order of position, so no earlier one can match
                break
            if distance == wanted and is_tagged(other, operation_id):
                return True
        return False


class OperationIds:
    """Operation id → position of its entry. Ids are 64-bit and evenly spread; 0 stands for none."""

    __slots__ = ("_current", "_generation_ends_ms", "_older", "_rewound_from", "last_position")

    def __init__(self, first_position: int = 0) -> None:
        self.forget_all(first_position)

    def forget_all(self, position: int) -> None:
        """Start over without ids. Later ones must follow `position`."""
        self._older = _Generation(-1, position)
        self._current = _Generation(-1, position)
        self._generation_ends_ms = 0
        self._rewound_from = 0  # the generation that a rewind has left, until the clock reaches it again
        self.last_position = 0  # of the newest id

    def __len__(self) -> int:
        return self._older.count + self._current.count

    def copy(self) -> OperationIds:
        """An independent copy. It shares the older generation, which never changes."""
        other, current = OperationIds(), self._current
        other._older, other._generation_ends_ms = self._older, self._generation_ends_ms
        other._current = _Generation(current.number, current.first_position)
        other._rewound_from = self._rewound_from
        other.last_position = self.last_position
        other._current.count = current.count
        other._current.buckets = {bits: bucket.copy() for bits, bucket in current.buckets.items()}
        return other

    def add_all(self, stamp_ms: int, ids: Iterable[int], positions: Sequence[int]) -> None:
        """Remember that the entries at these positions did these operations. `stamp_ms` is the time of the last.

        Positions never fall. There is at least one id, and none is 0.
        """
        if self._rewound_from or stamp_ms < self._generation_ends_ms - 2 * GENERATION_MS:
            self._follow_rewind(stamp_ms // GENERATION_MS)
        if stamp_ms >= self._generation_ends_ms:
            self._begin(stamp_ms, positions[0])
        current = self._current
        buckets, first = current.buckets, current.first_position
        for operation_id, position in zip(ids, positions, strict=True):
            if current.count >= IDS_PER_GENERATION_MAX:
                self._begin(stamp_ms, position)
                current, buckets, first = self._current, self._current.buckets, position
            slot = _pack(operation_id, position - first)
            bucket = buckets.get(operation_id & _BUCKET_MASK)
            if bucket is None:
                buckets[operation_id & _BUCKET_MASK] = bytearray(slot)
            else:
                bucket += slot
            current.count += 1
        self.last_position = positions[-1]

    def knows_any(self, ids: Iterable[int]) -> bool:
        """Whether any of these operations is remembered."""
        current, older = self._current.buckets, self._older.buckets
        for operation_id in ids:
            wanted, low_bits = _ID.pack(operation_id), operation_id & _BUCKET_MASK
            # `wanted in bucket` is slower: it first tries `wanted` as an integer, and discards the TypeError.
            may_be_there = current.get(low_bits, b"").find(wanted) >= 0 or older.get(low_bits, b"").find(wanted) >= 0
            if may_be_there and self.find(operation_id) is not None:
                return True
        return False

    def find(self, operation_id: int) -> int | None:
        """The position of the last entry that did this operation, if that is remembered."""
        found = self._current.find(operation_id)
        return self._older.find(operation_id) if found is None else found

    def has_tagged(self, operation_id: int, position: int) -> bool:
        """Whether the entry at `position` did this operation for a first attempt."""
        return self._current.has_tagged(operation_id, position) or self._older.has_tagged(operation_id, position)

    @property
    def first_position(self) -> int:
        """Ids of entries before this position are forgotten: a store may drop their rows."""
        return self._older.first_position

    def _follow_rewind(self, number: int) -> None:
        """Renumber the current generation if the clock, now in generation `number`, has gone back or returned.

        It then lasts until the end of generation `number + 1`, so the jump itself expires no id.
        """
        if number < self._current.number - 1:  # the clock was set back
            self._rewound_from = self._current.number
        elif number >= self._rewound_from - 1:  # it is again where it was before the rewind
            self._rewound_from = 0
        else:
            return
        self._current.number = number + 1
        self._generation_ends_ms = (number + 2) * GENERATION_MS

    def _begin(self, stamp_ms: int, position: int) -> None:
        """Start a generation at `position`. The previous one is kept only if it directly precedes it in time."""
        number = stamp_ms // GENERATION_MS
        previous = self._current
        self._current = _Generation(number, position)
        self._generation_ends_ms = (number + 1) * GENERATION_MS
        self._older = previous if number - previous.number <= 1 else _Generation(number - 1, position)
