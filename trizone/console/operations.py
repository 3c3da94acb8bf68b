"""Carries out the actions of dialogs, with the signed-in user's rights."""

from __future__ import annotations

import asyncio
import tempfile
from pathlib import Path
from typing import Final

import orjson

from trizone.client.router_client import RouterClient
from trizone.cluster.faults.messages import ClearFaults
from trizone.cluster.faults.model import Fault
from trizone.console.model.actions import Action, ApiAction, CommandAction, Json
from trizone.console.model.item_actions import scan_keys
from trizone.console.model.paging import all_items
from trizone.console.session import ConsoleSession
from trizone.console.transfers import run_command
from trizone.dynamo.definition.spec import TableSpec
from trizone.local.terminal import counted

BATCH_ITEMS: Final = 25
BATCH_ATTEMPTS: Final = 8


async def perform(session: ConsoleSession, action: Action) -> None:
    """Raises one of `EXPECTED_ERRORS`."""
    try:
        if isinstance(action, CommandAction) and action.request is None:
            await _run_as_operator(session, action)
        else:
            await asyncio.to_thread(_send, session, action)
    finally:
        session.monitor.invalidate()


def _send(session: ConsoleSession, action: Action) -> None:
    match action:
        case ApiAction("BatchWriteItem", request):
            _delete_batch(session.router, request["RequestItems"])
        case ApiAction():
            session.send(action)
        case CommandAction(_, Fault() as fault):
            session.router.add_fault(fault.kind, **fault.options)
        case CommandAction(_, ClearFaults(id_)):
            session.router.faults("DELETE", id_)
        case CommandAction(_, command) if command is not None:
            assert not isinstance(command, Fault | ClearFaults)
            session.router.run(command)


async def _run_as_operator(session: ConsoleSession, action: CommandAction) -> None:
    """The command uses the cluster's own settings, so a router first confirms that the user is an admin."""
    session.monitor.invalidate()
    await asyncio.to_thread(session.monitor.picture)
    succeeded, report = await run_command(session, Path(tempfile.gettempdir()), action.words, {})
    if not succeeded:
        raise ValueError(report.rpartition("\n")[2])


def _delete_batch(client: RouterClient, requests: Json) -> None:
    """Sends unprocessed members again, and gives up if that makes no progress. Raises ApiError and ValueError."""
    attempts = 0
    while left := client.call("BatchWriteItem", RequestItems=requests).get("UnprocessedItems"):
        attempts, requests = attempts + 1 if left == requests else 1, left
        if attempts == BATCH_ATTEMPTS:
            raise ValueError(f"{counted(sum(map(len, left.values())), 'item')} stayed unprocessed; try again")
        client.pause(0.02 * 2**attempts)


class _SameTableClient(RouterClient):
    """Requests name a table only by its name. So each try of a batch, also after throttling, first checks the id."""

    def __init__(self, session: ConsoleSession, name: str, table_id: str) -> None:
        super().__init__(session.endpoint, session.variables)
        self._name, self._table_id = name, table_id

    def _try(self, service: str, method: str, path: str, headers: dict[str, str], body: bytes) -> bytes:
        if (target := headers["x-amz-target"]).endswith(".BatchWriteItem"):
            describing = headers | {"x-amz-target": target.replace("BatchWriteItem", "DescribeTable")}
            answer = super()._try(service, method, path, describing, orjson.dumps({"TableName": self._name}))
            if orjson.loads(answer)["Table"]["TableId"] != self._table_id:
                raise ValueError(f"{self._name} was deleted and created again; reload the page to see the new table.")
        return super()._try(service, method, path, headers, body)


class TableEmptying:
    """Deletes every item that a scan finds. Unlike a new table, this keeps the stream, history and replicas."""

    def __init__(self, session: ConsoleSession, table: TableSpec, table_id: str) -> None:
        self.deleted = 0
        self._client = _SameTableClient(session, table.name, table_id)
        self._table = table

    def run(self) -> None:
        """Blocks, and waits while it is throttled. Raises ApiError and ValueError."""
        keys = all_items(lambda each: self._client.call(each.operation, **each.request), scan_keys(self._table))
        while batch := [{"DeleteRequest": {"Key": key}} for _, key in zip(range(BATCH_ITEMS), keys, strict=False)]:
            _delete_batch(self._client, {self._table.name: batch})
            self.deleted += len(batch)

    def close(self) -> None:
        """Stop deleting."""
        self._client.close()
