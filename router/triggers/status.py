"""How a mapping is doing, from its stored progress. Any router can tell, whoever owns the mapping.

A *mapping* sends a table's stream to a function. Its *owner* is the process that delivers it now, and that saves its
progress regularly. A `local` mapping is delivered by a test or `trizone trigger run`, and so needs no
`lambda_endpoint`.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from trizone.cluster.consumer.backlog import first_waiting
from trizone.cluster.consumer.lease import TAKEOVER_S
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.dynamo.definition.stored_times import is_recent
from trizone.dynamo.errors import ApiError, suppress_api_errors
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress
from trizone.router.core.context import RequestContext
from trizone.router.triggers.host import MappingHost

LOAD_S: Final = 2.0
LAG_S: Final = 5.0
DRAIN_S: Final = 1.0
POLL_INTERVAL_S: Final = 0.05
NO_ENDPOINT: Final = "PROBLEM: Nothing calls the function, because the setting lambda_endpoint is empty"
UNREADABLE: Final = "PROBLEM: The mapping's progress cannot be read"


def has_live_owner(progress: MappingProgress, context: RequestContext) -> bool:
    """Return whether an owner has saved the progress recently. Clocks differ, so no lease may depend on this."""
    return bool(progress.owner) and is_recent(progress.saved_ms / 1000, context.clock.wall(), TAKEOVER_S)


def last_result(mapping: EventSourceMapping, progress: MappingProgress, context: RequestContext) -> str:
    """Lambda's LastProcessingResult."""
    has_endpoint = context.settings.lambda_endpoint
    if mapping.enabled and not (mapping.local or has_endpoint or has_live_owner(progress, context)):
        return NO_ENDPOINT
    return progress.result


async def last_results(mappings: Sequence[EventSourceMapping], context: RequestContext) -> list[str]:
    """The `last_result` of each, even while the progress table is unavailable."""

    async def load(mapping: EventSourceMapping) -> str:
        try:
            async with asyncio.timeout(LOAD_S):
                progress = await ProgressTable(context, mapping.uuid).load()
        except ApiError, TimeoutError:
            return UNREADABLE
        return UNREADABLE if progress is None else last_result(mapping, progress, context)

    return await asyncio.gather(*map(load, mappings))


async def is_drained(uuid: str, context: RequestContext) -> bool:
    """Return whether no record waits for this mapping. A running one gets `DRAIN_S` to catch up. Raises ApiError."""
    host, until = MappingHost(context, uuid), context.clock.boottime() + DRAIN_S
    with suppress_api_errors("ResourceNotFoundException"):  # the mapping or its stream is gone
        listing = await host.shards()
        while (progress := await host.load()) is not None and await first_waiting(host, progress, listing):
            if context.clock.boottime() >= until or not has_live_owner(progress, context):
                return False
            await asyncio.sleep(POLL_INTERVAL_S)
    return True


async def lag_s(mapping: EventSourceMapping, progress: MappingProgress, context: RequestContext) -> float | None:
    """Return the age of the oldest record that awaits delivery, or 0. None if the stream is gone or unreadable."""
    host = MappingHost(context, mapping.uuid)
    try:
        async with asyncio.timeout(LAG_S):
            waiting = await first_waiting(host, progress, await host.shards())
    except ApiError, TimeoutError:
        return None
    now_ms = int(context.clock.wall() * 1000)
    return max([0, *(now_ms - record.time_ms for record in waiting)]) / 1000
