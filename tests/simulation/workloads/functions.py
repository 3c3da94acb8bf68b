"""A function behind event source mappings. It is slow and fails in every way, and notes each call."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Any, NamedTuple

import orjson

from tests.simulation.workloads.items import name_of, value_of
from tests.simulation.workloads.streams import StreamedChange
from trizone.dynamo.triggers.batches import NotCalled, Outcome, Raised, RecordBatch, Returned
from trizone.dynamo.triggers.mappings import UNLIMITED

POISON_SHARE = 0.03
"""Of the records fail every time, if their mapping has a limit on retries."""


class Sent(NamedTuple):
    """A record of an event."""

    id: str
    sequence: str
    change: StreamedChange


@dataclass
class Invocation:
    """`term` numbers the owners. The first `succeeded` records did. It `failed` if it counts as an attempt."""

    term: int
    shard: str
    records: list[Sent]
    event: dict[str, Any]
    succeeded: int = 0
    failed: bool = False
    returned: bool = False


class SimulatedFunction:
    """A `Sink`. `term_of(uuid)` tells who calls. With a tumbling window, its state lists the ids of the records."""

    def __init__(self, calls: dict[str, list[Invocation]], term_of: Callable[[str], int], random: Random) -> None:
        self._calls, self._term_of, self._random = calls, term_of, random

    async def deliver(self, batch: RecordBatch) -> Outcome:
        mapping, event, random = batch.mapping, orjson.loads(batch.event()), self._random
        call = Invocation(self._term_of(mapping.uuid), batch.shard, list(map(sent_of, event["Records"])), event)
        self._calls[mapping.uuid].append(call)
        await asyncio.sleep(random.choice((0.001, 0.001, 0.02, 0.1)))
        if random.random() < 0.03:
            return NotCalled("throttled")
        is_limited = mapping.retries_max != UNLIMITED
        bad = [
            at
            for at, each in enumerate(call.records)
            if random.random() < 0.01 or (is_limited and int(each.id[:4], 16) < POISON_SHARE * 0x10000)
        ]
        call.failed = bool(bad)
        if bad and not (mapping.reports_item_failures and random.random() < 0.7):
            return Raised("poison")
        call.succeeded, call.returned = min(bad, default=len(call.records)), True
        state = [*(event.get("state") or ()), *(each.id for each in call.records[: call.succeeded])]
        failures = [{"itemIdentifier": call.records[at].sequence} for at in reversed(bad)]
        return Returned(orjson.dumps({"batchItemFailures": failures, "state": state}))


def sent_of(record: dict[str, Any]) -> Sent:
    change = record["dynamodb"]
    old, new, sequence = value_of(change.get("OldImage")), value_of(change.get("NewImage")), change["SequenceNumber"]
    streamed = StreamedChange(int(sequence[1:21]), record["eventName"], name_of(change["Keys"]), old, new)
    return Sent(record["eventID"], sequence, streamed)
