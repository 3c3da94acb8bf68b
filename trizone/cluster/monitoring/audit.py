"""The audit log: one line for each administrative change or refused attempt, and the latest of them in memory."""

import logging
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import asdict, replace

from trizone.cluster.monitoring.log_lines import AUDIT_LOGGER, WORD_LENGTH_MAX, log_word
from trizone.cluster.monitoring.slow_log import LineLimit

OK: Final = "ok"
UNKNOWN: Final = "unknown"
"""The outcome of a change that was interrupted, and may have been made."""
RECORDS_KEPT: Final = 200
"""How many records stay in memory of each kind: changes, refusals of senders with a valid signature, and others."""
REFUSALS_BURST: Final = 200
VALUES_LENGTH_MAX: Final = 2_000
"""Enough for a table with several indexes. A refused request gets only the usual length of a word."""

_log = logging.getLogger(AUDIT_LOGGER)


class AdminChange(NamedTuple):
    """What a request asks for. `detail` and `values` say more, but never hold a secret or a part of an item."""

    operation: str
    resource: str = ""
    detail: str = ""
    values: str = ""


class AuditRecord(msgspec.Struct, frozen=True, kw_only=True):
    """One change or attempt. `time` is in seconds since the epoch, and `outcome` is `OK`, `UNKNOWN` or an error's type.

    `user` is empty unless a signature has proved it. Without one, `access_key` is only what the request claims.
    `via` is the id of the request that has caused this one, such as a stack's deployment.
    """

    time: float
    operation: str
    resource: str = ""
    detail: str = ""
    outcome: str
    user: str = ""
    access_key: str = ""
    address: str = ""
    request_id: str = ""
    via: str = ""
    values: str = ""

    def __str__(self) -> str:
        sender = self.user or ("an unverified sender" if self.access_key else "an anonymous sender")
        parts = (
            f"{self.operation} {self.resource}".strip(),
            f"({'; '.join(filter(None, (self.detail, self.values)))})" if self.detail else "",
            f"by {sender}",
            f"with key {self.access_key}" if self.access_key else "",
            f"from {self.address}" if self.address else "",
        )
        return f"{' '.join(filter(None, parts))}: {self.outcome}, request {self.request_id}"


class AuditLog:
    """Writes a process's audit lines. Only those of refusals are limited, and the next line counts the omitted ones.

    Verified senders have a limit and room of their own, so that a stranger's flood does not hide their refusals.
    """

    def __init__(self) -> None:
        self._limits = {is_verified: LineLimit(REFUSALS_BURST) for is_verified in (False, True)}
        self._changes: deque[AuditRecord] = deque(maxlen=RECORDS_KEPT)
        self._refusals = {is_verified: deque[AuditRecord](maxlen=RECORDS_KEPT) for is_verified in (False, True)}

    @property
    def omitted(self) -> int:
        """The number of refusals that got no line."""
        return sum(each.omitted for each in self._limits.values())

    def records(self) -> list[AuditRecord]:
        """Return the latest changes and refusals, oldest first."""
        return sorted((*self._changes, *self._refusals[False], *self._refusals[True]), key=lambda each: each.time)

    def add_change(self, record: AuditRecord) -> None:
        """Log a change that was made, or may have been."""
        self._changes.append(self._write(record, VALUES_LENGTH_MAX))

    def add_refusal(self, now: float, describe: Callable[[], AuditRecord], *, is_verified: bool) -> None:
        """Log a refused attempt at the boottime `now`, or count it as omitted."""
        if self._limits[is_verified].admits(now):
            self._refusals[is_verified].append(self._write(describe(), WORD_LENGTH_MAX))

    def _write(self, record: AuditRecord, values_length_max: int) -> AuditRecord:
        """Log the record, and return it with its texts made harmless."""
        words = {name: log_word(each) for name, each in asdict(record).items() if isinstance(each, str) and each}
        if record.values:
            words["values"] = log_word(record.values, values_length_max)
        omitted = sum(each.take_unreported() for each in self._limits.values())
        _log.info("audit", extra=words | ({"omitted": omitted} if omitted else {}))
        return replace(record, **words)
