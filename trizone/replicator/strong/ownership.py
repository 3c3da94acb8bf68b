"""Elects the one replicator that runs a region's journals, the logs of its strong tables.

The owner keeps writing a new random token to one row of the internal table of journals, by compare-and-set. The other
replicators stand by and poll the row, and take it over when the token stops changing.

The election only keeps replicators from deposing each other over and over. Two owners at once are safe, because each
journal has a fencing token that lets only the latest one write (`store.py`). So no clock matters here.

Each write of the row also stores the region's ticks (`ticks.py`).
"""

import asyncio
from typing import Any, Final

import msgspec

from trizone.cluster.internal_rows import condition_of
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.ticks import StoredTicks

RENEW_INTERVAL_S: Final = 0.5
UNCHANGED_READS: Final = 5
"""A standby takes over after it has read the same row this often.

Reads are counted instead of seconds, so an outage of the table, which also stops the renewals, causes no takeover.
"""
_ROW: Final = "owner"


class JournalOwnership:
    """This replicator's side of the election, which `JournalHost` drives. All methods raise ApiError."""

    def __init__(self, context: JournalContext) -> None:
        self._context = context
        self._name = f"{context.settings.name} {context.settings.listen}"
        self._token = ""  # the last one that this process tried to write
        self._has_read_row = False

    async def acquire(self) -> None:
        """Wait until this process holds the row.

        A process that has just started takes the row at once if it bears its own name and address, as after a restart.
        """
        last_token, unchanged_reads = None, 0
        while True:
            row = await self._read_row()
            token = row["token"]["S"] if row else ""
            last_token, unchanged_reads = token, unchanged_reads + 1 if token == last_token else 0
            # No other replicator holds the row: it is missing, or is this one's, perhaps from before a restart.
            is_free = not row or token == self._token or (not self._has_read_row and row["holder"]["S"] == self._name)
            self._has_read_row = True
            if (is_free or unchanged_reads >= UNCHANGED_READS) and await self._swap_token(token):
                return
            await asyncio.sleep(RENEW_INTERVAL_S)

    async def renew(self) -> bool:
        """Sleep for one interval, write a new token, and return whether this process still holds the row."""
        await asyncio.sleep(RENEW_INTERVAL_S)
        return await self._swap_token(self._token)

    async def _read_row(self) -> Any:
        """Return the row or None, and load its ticks."""
        row: Any = await self._context.rows.get(_ROW)
        has_ticks = row and "ticks" in row
        stored = msgspec.json.decode(row["ticks"]["S"], type=StoredTicks) if has_ticks else StoredTicks()
        self._context.ticks.load(stored)
        return row

    async def _swap_token(self, token: str) -> bool:
        """Write a new token if the row is missing or still has `token`, and return whether it was written."""
        # Remember the token first: if the write succeeds but its reply is lost, `acquire` still recognizes the row.
        self._token = f"{self._context.new_id():x}"
        unchanged = condition_of("attribute_not_exists(#t) OR #t = :t", {":t": {"S": token}}, {"#t": "token"})
        ticks = self._context.ticks.next(is_ticking=self._context.records_partners)
        row: Any = {
            "holder": {"S": self._name},
            "token": {"S": self._token},
            "ticks": {"S": msgspec.json.encode(ticks).decode()},
        }
        # `adds_no_items` lets the write through on a full disk.
        if is_written := await self._context.rows.write_all({_ROW: row}, unchanged, adds_no_items=True):
            self._context.ticks.stored = ticks
        return is_written
