"""Delivers one table's changes to a function on the user's machine, and moves on when the table gets a new stream.

A mapping is Lambda's event source mapping, which connects a stream to a function and has its checkpoint. A consumer
reads the stream through a host, its interface to the cluster, and gives the batches to a sink, which calls the
function. This module finds or creates the mapping, runs the consumer, and tells the user what holds up the delivery.

Only one process at a time delivers a mapping's batches: its owner, which holds a lease. `consumer.term` is None unless
this process is the owner. The mapping's saved `progress` names the owner as "host:pid/token".
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Protocol

import msgspec

from trizone.cluster.consumer.backlog import first_waiting
from trizone.cluster.consumer.consumer import StreamConsumer
from trizone.cluster.consumer.ports import Host, Sink
from trizone.cluster.consumer.remote import RemoteHost
from trizone.cluster.runtime import tasks
from trizone.cluster.runtime.clock import SystemClock
from trizone.dynamo.errors import ApiError, suppress_api_errors
from trizone.dynamo.triggers.failures import Failure
from trizone.errors import CommandError
from trizone.testing.handlers import attachment
from trizone.testing.handlers.attachment import MappingOptions, function_of, table_of
from trizone.testing.handlers.threads import in_daemon_thread
from trizone.toolkit.client.mapping_host import HostConnection
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient

POLL_INTERVAL_S: Final = 1.0
RESPONSE_TIMEOUT_S: Final = 5.0
_MISSING: Final = "ResourceNotFoundException"
_PAUSED: Final = "Delivery pauses: no checkpoint can be saved, as on full disks; see trizone status."


@dataclass(frozen=True)
class Subscription:
    """Which changes a function gets. With a `uuid` it gets those of that mapping."""

    table: str
    function: str
    options: MappingOptions
    uuid: str | None = None
    enable_stream: bool = False


class FollowerObserver(Protocol):
    """A listener for what the user should know about the delivery."""

    def say(self, text: str) -> None:
        """Show a change of the delivery's state."""

    def dropped(self, failure: Failure) -> None:
        """Show that the mapping has given up records."""


class Follower:
    """The delivery of one subscription. Call `attach` and then `run`.

    The mappings that it creates are marked `Local`. Any other is somebody else's, and is never changed.
    """

    def __init__(
        self, wanted: Subscription, router: RouterClient, hosts: HostConnection, observer: FollowerObserver
    ) -> None:
        self.mapping: dict[str, Any] = {}
        self._wanted = wanted
        self._router = router
        self._hosts = hosts
        self._observer = observer
        self._client = MappingClient(router)
        self._last_error = ""

    async def attach(self) -> str:
        """Find, update or create the mapping, and return a sentence on where it starts reading.

        Raises ApiError and CommandError.
        """
        wanted = self._wanted
        options = wanted.options
        if wanted.uuid is not None:
            found = await self._named(wanted.uuid)
        else:
            stream = await self._stream()
            if not stream:
                raise CommandError(
                    f"The table {wanted.table} has no stream; enable one, or add --enable-stream.", code=1
                )
            existing = await _in_thread(attachment.find, self._router, stream, wanted.function)
            if existing is None:
                return await self._create(stream, options)
            found = existing
        if found.get("Local") and wanted.uuid is None:
            found = await self._with_options(found)
        elif options:
            raise CommandError(f"The mapping {found['UUID']} keeps its own options; leave them out, or update it.")
        self.mapping = found
        advice = " To start over, delete the mapping first." if "starting_position" in options else ""
        return f"It goes on from its checkpoint.{advice}"

    async def run(self, sink: Sink) -> None:
        """Deliver changes to the sink until CommandError or a cancellation, and then hand the mapping over."""
        while True:
            host = self._host(self.mapping["UUID"])
            consumer = StreamConsumer(host, sink, SystemClock(), attachment.new_owner)
            running = tasks.start(consumer.run)
            try:
                await self._watch(host, consumer, running)
            finally:
                await tasks.stop(running)
                await consumer.close()
            while not (start := await self._reporting_errors(self._follow)):  # noqa: ASYNC110 (the cluster sends no event)
                await asyncio.sleep(POLL_INTERVAL_S)
            self._last_error = ""
            self._observer.say(f"Following the table {self._wanted.table} with mapping {self.mapping['UUID']}. {start}")

    # --- finding the mapping ---

    async def _named(self, uuid: str) -> dict[str, Any]:
        listed = await _in_thread(lambda: [each for each in self._client.listed() if each["UUID"] == uuid])
        if not listed or table_of(listed[0]) != self._wanted.table:
            raise CommandError(f"The table has no mapping {uuid!r}; see trizone trigger list.", code=1)
        return listed[0]

    async def _with_options(self, mapping: dict[str, Any]) -> dict[str, Any]:
        """Update the mapping to the wanted options, and return it. Raises CommandError if another process runs it."""
        members = attachment.members_of(self._wanted.options)
        if all(mapping.get(name, {}) == value for name, value in members.items()):
            return mapping
        status = await _in_thread(self._client.status, mapping["UUID"])
        if status["OwnerIsAlive"]:
            owner = status["Owner"].partition("/")[0]
            advice = "stop it and wait a few seconds, or choose another name with --function"
            raise CommandError(f"The process {owner} runs this mapping with other options; {advice}.", code=1)
        return await _in_thread(self._client.update, mapping["UUID"], **members)

    async def _stream(self) -> str:
        """Return the ARN of the table's stream, after enabling one if that is wanted, or ""."""
        table = self._wanted.table
        enable = self._wanted.enable_stream
        # Once attached, enable only a table that never had a stream, so that one that the user disables stays off.
        return await _in_thread(attachment.stream_of, self._router, table, enable=enable, if_new=bool(self.mapping))

    async def _create(self, stream: str, options: MappingOptions) -> str:
        """Create the mapping. One that succeeds another begins at its stream's start, so that it misses no write."""
        wanted = self._wanted
        listed = await _in_thread(lambda: list(self._client.listed(FunctionName=wanted.function)))
        older = [each for each in listed if each.get("Local") and table_of(each) == wanted.table]
        options = {"starting_position": "TRIM_HORIZON" if older else "LATEST", **options}
        self.mapping = await _in_thread(attachment.create, self._router, stream, wanted.function, options)
        for each in older:
            await self._retire(each["UUID"])
        is_latest = options["starting_position"] == "LATEST"
        return "It gets the changes from now on." if is_latest else "It begins with the stream's oldest record."

    async def _retire(self, uuid: str) -> None:
        """Delete the mapping of an earlier stream, unless it has waiting or dropped records."""
        host = self._host(uuid)
        try:
            progress = await host.load()
            is_needed = progress and (progress.failures or await first_waiting(host, progress, await host.shards()))
        except ApiError as error:
            is_needed = error.type != _MISSING
        if is_needed:
            advice = f"serve it with --mapping, or run trizone trigger delete {uuid}"
            self._observer.say(f"The mapping of an earlier stream has waiting or dropped records; {advice}.")
        else:
            await self._reporting_errors(partial(_in_thread, self._client.delete, uuid))

    async def _follow(self) -> str:
        """Switch to the mapping of the table's current stream, and return where it starts, or "" without a stream."""
        if not (stream := await self._stream()):
            return ""
        if found := await _in_thread(attachment.find, self._router, stream, self._wanted.function):
            self.mapping = found
            return "It goes on from its checkpoint."
        return await self._create(stream, {**self._wanted.options, "starting_position": "TRIM_HORIZON"})

    # --- watching ---

    async def _watch(self, host: Host, consumer: StreamConsumer, running: asyncio.Task[Any]) -> None:
        """Report what holds up the delivery, until there is another stream to follow."""
        while True:
            if running.done():
                tasks.unwrap(running.result())
                await asyncio.sleep(POLL_INTERVAL_S)
            else:
                await asyncio.wait([running], timeout=POLL_INTERVAL_S)
            if await self._reporting_errors(partial(self._check_mapping, host, consumer)):
                return

    async def _check_mapping(self, host: Host, consumer: StreamConsumer) -> str:
        """Report the mapping's state, and return the next stream to follow, or "". Raises ApiError and TimeoutError."""
        async with asyncio.timeout(RESPONSE_TIMEOUT_S):
            mapping = await host.mapping(None)
            listing = None if mapping is None else await _unless_missing(host.shards())
            progress = None if consumer.term or mapping is None else await host.load()
        if mapping is None or listing is None or listing.is_disabled:
            return await self._successor(is_deleted=mapping is None)
        if not mapping.enabled:
            self._report("The mapping is disabled; waiting until it is enabled.")
        elif progress and progress.owner and not progress.owner.startswith(attachment.this_process()):
            owner = progress.owner.partition("/")[0]
            self._report(f"Another process, {owner}, owns the mapping; this one takes over when that has stopped.")
        elif consumer.term is not None:
            self._report("" if consumer.term.lease.is_held else _PAUSED)
        return ""

    async def _successor(self, *, is_deleted: bool) -> str:
        """Return the stream to follow after the mapping or its stream has ended, or report why not and return ""."""
        wanted = self._wanted
        mapping = self.mapping
        stream: str | None  # None if the table is gone, and "" if it has no stream
        if wanted.uuid is not None:
            stream = mapping["EventSourceArn"]
            is_own = True
        else:
            stream = await _unless_missing(self._stream())
            is_own = bool(mapping.get("Local"))
        if stream and (is_deleted or stream != mapping["EventSourceArn"]):
            if is_own and stream == mapping["EventSourceArn"]:
                raise CommandError("The mapping was deleted.", code=1)
            found = await _in_thread(attachment.find, self._router, stream, wanted.function)
            if is_own or found:
                return stream
            self._report(f"Waiting for a new mapping from {wanted.table} to {function_of(mapping)}.")
        elif wanted.uuid is not None:
            self._report("The mapping's stream has ended, and gets no more records.")
        else:
            gone = "is gone" if stream is None else "has no stream any more"
            self._report(f"The table {wanted.table} {gone}; waiting for a new one.")
        return ""

    async def _reporting_errors[T](self, work: Callable[[], Awaitable[T]]) -> T | None:
        """Return the result of `work`. If a request fails or times out, tell the user and return None."""
        try:
            return await work()
        except (ApiError, TimeoutError) as error:
            if isinstance(error, ApiError) and error.status < 500:
                self._report(f"The cluster refuses a request; trying again: {error.message}")
            else:
                self._report(f"The cluster at {self._router.endpoint} is unavailable; waiting until it is back.")
            return None

    def _report(self, error_text: str) -> None:
        """Tell the user of a problem, unless it is the same as before. "" means that it is over."""
        if error_text != self._last_error:
            self._last_error = error_text
            self._observer.say(error_text or "Delivering again.")

    def _host(self, uuid: str) -> Host:
        """Return the mapping's host, which also tells the observer of dropped records."""

        async def send(method: str, body: bytes) -> bytes:
            answer = await self._hosts.send(uuid, method, body)
            if method == Host.add_failure.__name__:
                (failure,) = msgspec.json.decode(body, type=tuple[Failure])
                self._observer.dropped(failure)
            return answer

        return RemoteHost(send)


async def _in_thread[T](request: Callable[..., T], *arguments: Any, **options: Any) -> T:
    return await in_daemon_thread(partial(request, *arguments, **options))


async def _unless_missing[T](request: Awaitable[T]) -> T | None:
    with suppress_api_errors(_MISSING):
        return await request
    return None
