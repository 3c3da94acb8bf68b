"""Lets a request that leaves its groups (grouped_gets.py) keep the items that they have read and paid for."""

from collections.abc import Iterable, Sequence

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import CallRunner, Done
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.router.core.forms import FoundItem, WantedRow


class KnownItems:
    """Stands for the executor in one request, and answers the gets of the `found` rows itself."""

    def __init__(self, executor: CallRunner, found: Iterable[tuple[WantedRow, FoundItem]]) -> None:
        self._executor, self.clients = executor, executor.clients
        self._items = {(source.table.id, row, source.consistent, source.projection): it for (source, row), it in found}

    @property
    def topology(self) -> Topology:
        return self._executor.topology

    def submit(self, call: Call, done: Done) -> None:
        """Pass a known item to `done` at once, or start the call."""
        if (reply := self._reply_to(call)) is None:
            self._executor.submit(call, done)
        else:
            done(reply)

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Return a known item, or the reply to the call."""
        return self._reply_to(call) or await self._executor.call(call)

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        """Send the calls whose items are unknown, and return the results of all."""
        known = list(map(self._reply_to, calls))
        unknown = [call for call, reply in zip(calls, known, strict=True) if reply is None]
        results = iter(await self._executor.call_all(unknown))
        return [reply or next(results) for reply in known]

    def _reply_to(self, call: Call) -> storage_pb2.Reply | None:
        get = call.operation
        if not isinstance(get, storage_pb2.Get):
            return None
        if (found := self._items.get((call.table.id, get.key, get.consistent, get.projection))) is None:
            return None
        item, size = found
        return storage_pb2.Reply(item=storage_pb2.ItemReply(item=item, size=size))
