"""Tumbling windows: a function passes a state from batch to batch, and gets a last call at the window's end.

The state is never stored. The checkpoint stays at the window's first record, so a takeover computes it again.
"""

from typing import Any, Final

import orjson

from trizone.dynamo.definition.stored_times import SKEW_MAX_S
from trizone.dynamo.triggers.batches import Outcome, Raised, Record, Returned
from trizone.dynamo.triggers.failures import iso_time
from trizone.dynamo.triggers.mappings import EventSourceMapping

STATE_BYTES_MAX: Final = 1 << 20
"""A larger state ends its window early."""


class TumblingWindow:
    """The window of one shard that begins with the record `first`."""

    def __init__(self, mapping: EventSourceMapping, shard: str, first: Record) -> None:
        length_ms = mapping.tumbling_window_s * 1000
        start_ms = first.time_ms - first.time_ms % length_ms
        self.first, self.end_ms = first, start_ms + length_ms
        self.earliest_ms = start_ms - SKEW_MAX_S * 1000
        """A later record dated before this shows that a wrong clock dated the window, which then ends."""
        self.is_too_large = False
        self._state: object = {}
        self._members = {
            "window": {"start": iso_time(start_ms), "end": iso_time(self.end_ms)},
            "shardId": shard,
            "eventSourceARN": mapping.stream_arn,
        }

    def takes(self, record: Record) -> bool:
        """Whether this later record belongs to the window."""
        return self.earliest_ms <= record.time_ms < self.end_ms and not self.is_too_large

    def members(self, *, is_final: bool) -> dict[str, Any]:
        """What an event has besides its records."""
        flags = {"isFinalInvokeForWindow": is_final, "isWindowTerminatedEarly": is_final and self.is_too_large}
        return {**self._members, "state": self._state, **flags}

    def after(self, outcome: Outcome) -> Outcome:
        """Keep the state that a call with records returned, and return its outcome: `Raised` if it had no state."""
        if not isinstance(outcome, Returned):
            return outcome
        try:
            state = orjson.loads(outcome.payload)["state"]
            self._state, self.is_too_large = state, len(orjson.dumps(state)) > STATE_BYTES_MAX
        except ValueError, LookupError, TypeError:
            return Raised('With a tumbling window, the function must return an object with "state"', outcome.request_id)
        return outcome
