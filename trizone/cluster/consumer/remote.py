"""Lets a consumer use a `Host` in another process. Each method is one request, whose body lists its arguments in JSON.

A consumer delivers a table's stream to a function. Its `Host` (ports.py, which documents the methods) reads the stream
and stores the progress. `RemoteHost` is the consumer's side, and `answer` the router's.
"""

from collections.abc import Awaitable, Callable

import msgspec

from trizone.cluster.consumer.ports import Host, InjectedFaults, Listing, ShardRecords
from trizone.dynamo.errors import unavailable, validation
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress


class RemoteHost(Host):
    """A host whose calls go through `send(method, body)`, which must reach `answer` or raise ApiError."""

    def __init__(self, send: Callable[[str, bytes], Awaitable[bytes]]) -> None:
        self._send = send

    async def mapping(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        return await self._call("mapping", msgspec.json.Decoder(EventSourceMapping | None), known)

    async def shards(self) -> Listing:
        return await self._call("shards", msgspec.json.Decoder(Listing))

    async def read(self, shard: str, position: str, limit: int) -> ShardRecords:
        return await self._call("read", msgspec.json.Decoder(ShardRecords), shard, position, limit)

    async def wait(self, shard: str, position: str, seconds: float) -> bool:
        return await self._call("wait", msgspec.json.Decoder(bool), shard, position, seconds)

    async def load(self) -> MappingProgress | None:
        return await self._call("load", msgspec.json.Decoder(MappingProgress | None))

    async def save(self, progress: MappingProgress, holder: str) -> bool:
        return await self._call("save", msgspec.json.Decoder(bool), progress, holder)

    async def add_failure(self, failure: Failure) -> None:
        await self._call("add_failure", msgspec.json.Decoder(type(None)), failure)

    async def injected(self) -> InjectedFaults:
        return await self._call("injected", msgspec.json.Decoder(InjectedFaults))

    async def _call[Value](self, method: str, result: msgspec.json.Decoder[Value], *arguments: object) -> Value:
        try:
            return result.decode(await self._send(method, msgspec.json.encode(arguments)))
        except msgspec.DecodeError as error:
            raise unavailable(f"The router's answer is not valid: {error}") from None


async def answer(host: Host, method: str, body: bytes) -> bytes:
    """Call the host's method for a `RemoteHost`, and return the encoded result. Raises ApiError."""
    calls: dict[str, Callable[[], Awaitable[object]]] = {
        "add_failure": lambda: host.add_failure(*_arguments(body, tuple[Failure])),
        "injected": lambda: host.injected(*_arguments(body, tuple[()])),
        "load": lambda: host.load(*_arguments(body, tuple[()])),
        "mapping": lambda: host.mapping(*_arguments(body, tuple[EventSourceMapping | None])),
        "read": lambda: host.read(*_arguments(body, tuple[str, str, int])),
        "save": lambda: host.save(*_arguments(body, tuple[MappingProgress, str])),
        "shards": lambda: host.shards(*_arguments(body, tuple[()])),
        "wait": lambda: host.wait(*_arguments(body, tuple[str, str, float])),
    }
    if method not in calls:
        raise validation(f"The methods of a trigger's host are {', '.join(calls)}")
    return msgspec.json.encode(await calls[method]())


def _arguments[Value](body: bytes, kinds: type[Value]) -> Value:
    try:
        return msgspec.json.decode(body, type=kinds)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise validation(f"The arguments are not valid: {error}") from None
