"""The key range of a Query, and the keys at which a page may end and resume.

If no row can follow, DynamoDB neither returns a LastEvaluatedKey nor accepts an ExclusiveStartKey. That applies to the
only row of `sk = :s`, the bound of `sk <= :s`, and that of `sk >= :s` in reverse. Index keys are not unique, so in an
index a row can always follow (measured, October 2026: ExtendDB, start_key.rs). The exception is an index whose
only key is the table's.

A *row key* is the hash of the partition key (`HASH_SIZE` bytes), followed by the encoded sort key. The branches below
only choose the text that DynamoDB gives for each kind of invalid start key.
"""

import msgspec

from trizone.dynamo.errors import validation
from trizone.dynamo.keys import HASH_SIZE, next_key, prefix_end

_OUTSIDE = "The provided starting key is outside query boundaries based on provided conditions"
_NO_MATCH = "The provided starting key does not match the range key predicate"
_NO_RESTART = "The query can return at most one row and cannot be restarted"
_INVALID = "The provided exclusive start key is invalid"


class QueryRange(msgspec.Struct, frozen=True):
    """Row keys of one partition key from `start`, inclusive, to `end`, exclusive, read backwards if `reverse`.
    `unique`: no two rows have one sort key, as in a table; `single`: a partition key has only one row."""

    start: bytes
    end: bytes
    reverse: bool
    unique: bool
    single: bool

    def ends_at(self, row: bytes) -> bool:
        """Whether nothing in the range can follow this row key."""
        if self.single or not self.unique:
            return self.single
        return row == self.start if self.reverse else next_key(row) >= self.end

    def check_start(self, row: bytes) -> None:
        """Raises ValidationException if the query could not have ended at this row key."""
        if self.single:
            raise validation(_INVALID)
        # `here` below is the start key's sort key under the queried partition key, so it equals `row` if those agree.
        hashed = self.start[:HASH_SIZE]
        here = hashed + row[HASH_SIZE:]  # sort key errors take precedence over a wrong partition key
        if not self.start <= here < self.end:
            raise validation(_NO_MATCH)
        if self.ends_at(here):
            self._refuse_end(same=here == row)
        if here != row:
            raise validation(_OUTSIDE if (self.start, self.end) == (hashed, prefix_end(hashed)) else _NO_RESTART)

    def _refuse_end(self, *, same: bool) -> None:
        """Raise the error for a start key whose sort key is the last of the range.

        `same` says that it has the queried partition key. If not, this may return, and the caller reports that instead.
        """
        if self.end == next_key(self.start):  # sk = :s
            text = _INVALID
        elif self.end == prefix_end(self.start):  # begins_with(sk, :s)
            text = _OUTSIDE
        else:
            raise validation(_NO_MATCH)
        if same:
            raise validation(text)
