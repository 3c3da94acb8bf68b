"""Carries out the actions of dialogs, with the signed-in user's rights. Cluster backups need an admin's."""

import asyncio
from typing import Final

import orjson

from trizone.cluster.clients.commands import AdminCommand
from trizone.cluster.faults.messages import ClearFaults
from trizone.cluster.faults.model import Fault
from trizone.console.cluster_backups import operator_client
from trizone.console.model.actions import (
    Action,
    ApiAction,
    CommandAction,
    CreateClusterBackup,
    DeleteClusterBackup,
    Json,
)
from trizone.console.model.item_actions import scan_keys
from trizone.console.model.paging import all_items
from trizone.console.session import ConsoleSession
from trizone.dynamo.definition.spec import TableSpec
from trizone.operator_tools.backup.backup import create_backup, delete_backup
from trizone.toolkit.client.router_client import RouterClient

BATCH_ITEMS: Final = 25


async def perform(session: ConsoleSession, action: Action) -> None:
    """Carry out the action. Raises one of `EXPECTED_ERRORS`."""
    router = session.router
    try:
        match action:
            case ApiAction("BatchWriteItem", request):
                await asyncio.to_thread(router.write_all, request["RequestItems"])
            case ApiAction():
                await asyncio.to_thread(session.send, action)
            case CommandAction(_, CreateClusterBackup(name)):
                await create_backup(await asyncio.to_thread(operator_client, session), name)
            case CommandAction(_, DeleteClusterBackup(name, written)):
                await delete_backup(await asyncio.to_thread(operator_client, session), name, written)
            case CommandAction(_, Fault() as fault):
                await asyncio.to_thread(router.add_fault, fault.kind, **fault.options)
            case CommandAction(_, ClearFaults(id_)):
                await asyncio.to_thread(router.faults, "DELETE", id_)
            case CommandAction(_, AdminCommand() as command):
                await asyncio.to_thread(router.run, command)
    finally:
        session.monitor.invalidate()


def check_table_id(described: Json, table_id: str) -> None:
    """Raise ValueError unless this response of DescribeTable is of the table with this id."""
    if (table := described["Table"])["TableId"] != table_id:
        raise ValueError(f"{table['TableName']} was deleted and created again; reload the page to see the new table.")


class _SameTableClient(RouterClient):
    """A client that refuses to write to a table that was deleted and created again under the same name.

    Requests name a table only by its name. So `_try`, which the base class calls for each attempt, also after
    throttling, checks the table's id before it sends a batch.
    """

    def __init__(self, session: ConsoleSession, name: str, table_id: str) -> None:
        super().__init__(session.endpoint, session.variables)
        self._name, self._table_id = name, table_id

    def _try(self, service: str, method: str, path: str, headers: dict[str, str], body: bytes) -> bytes:
        if (target := headers["x-amz-target"]).endswith(".BatchWriteItem"):
            describing = headers | {"x-amz-target": target.replace("BatchWriteItem", "DescribeTable")}
            answer = super()._try(service, method, path, describing, orjson.dumps({"TableName": self._name}))
            check_table_id(orjson.loads(answer), self._table_id)
        return super()._try(service, method, path, headers, body)


class TableEmptying:
    """Deletes every item that a scan finds. Unlike a new table, this keeps the stream, history and replicas."""

    def __init__(self, session: ConsoleSession, table: TableSpec, table_id: str) -> None:
        self.deleted = 0
        self._client = _SameTableClient(session, table.name, table_id)
        self._table = table

    def run(self) -> None:
        """Delete the items. Blocks, and waits while it is throttled. Raises ApiError and ValueError."""
        keys = all_items(lambda each: self._client.call(each.operation, **each.request), scan_keys(self._table))
        while batch := [{"DeleteRequest": {"Key": key}} for _, key in zip(range(BATCH_ITEMS), keys, strict=False)]:
            self._client.write_all({self._table.name: batch})
            self.deleted += len(batch)

    def close(self) -> None:
        """Stop deleting."""
        self._client.close()
