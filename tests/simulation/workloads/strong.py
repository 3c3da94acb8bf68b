"""Clients of all regions write and read the same few items of a strong table, and never try a request twice.

Every value is unique. A write that depends on its item also stores the value that it met, as `prev`.
"""

from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Any, Final

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.workloads.client import Reply
from tests.simulation.workloads.items import TABLE, name_of, value_of
from trizone.dynamo.errors import OUTCOME_UNKNOWN
from trizone.scenario.checkers.history import UNKNOWN, ItemHistory, ItemOperation

KEYS: Final = ("one", "two", "three", "shelf/0", "shelf/1", "shelf/2")
NOTHING: Final = "nothing"
CONFLICT: Final = "ReplicatedWriteConflictException"
CONDITION_FAILED: Final = "ConditionalCheckFailedException"


@dataclass
class StrongHistory(ItemHistory):
    """`refused`: writes whose answer said that they changed nothing. They are not among the operations."""

    refused: list[ItemOperation] = field(default_factory=list)
    conflicts: list[ItemOperation] = field(default_factory=list)


class StrongWorkload:
    """One client. `step` does one request and records it."""

    def __init__(self, client: SimulatedClient, history: StrongHistory, random: Random, table: str = TABLE) -> None:
        self._client, self._history, self._random, self._table = client, history, random, table
        self._numbers = count(1)
        self._seen: dict[str, Any] = {}

    async def step(self, *, reads_only: bool = False) -> None:
        writes = (self.put, self._update, self._update, self._replace, self._delete, self._statement, self._batch)
        steps = (self.get, self.get, self._query, *(() if reads_only else writes))
        await self._random.choice(steps)(self._random.choice(KEYS))

    async def get(self, key: str) -> bool:
        operation = self._history.begin(self._client.name, key, "get")
        reply = await self._call("GetItem", {"Key": _key(key), "ConsistentRead": True})
        if reply is not None:
            self._seen[key] = value_of(reply.body.get("Item"))
            self._history.end(operation, done=True, found=self._seen[key])
        return reply is not None

    async def put(self, key: str) -> bool:
        operation = self._begin(key, "put")
        reply = await self._call("PutItem", {"Item": _item(operation)}, operation)
        if reply is not None:
            self._history.end(operation, done=True)
        return reply is not None

    async def _query(self, _: str) -> None:
        operations = [self._history.begin(self._client.name, key, "get") for key in KEYS if "/" in key]
        body = {"KeyConditionExpression": "k = :k", "ExpressionAttributeValues": {":k": {"S": "shelf"}}}
        reply = await self._call("Query", body | {"ConsistentRead": True})
        if reply is not None:
            found = {name_of(item): value_of(item) for item in reply.body["Items"]}
            for operation in operations:
                self._history.end(operation, done=True, found=found.get(operation.key))

    async def _update(self, key: str) -> None:
        operation = self._begin(key, "put")
        body = {
            "Key": _key(key),
            "UpdateExpression": "SET prev = if_not_exists(v, :nothing), v = :new",
            "ExpressionAttributeValues": {":nothing": {"S": NOTHING}, ":new": {"S": operation.value}},
            "ReturnValues": "ALL_OLD",
        }
        if (reply := await self._call("UpdateItem", body, operation)) is not None:
            self._history.end(operation, done=True, found=value_of(reply.body.get("Attributes")))

    async def _replace(self, key: str) -> None:
        operation = self._begin(key, "replace", expected=(expected := self._seen.get(key)))
        body: dict[str, Any] = {
            "Item": _item(operation) | {"prev": {"S": expected or NOTHING}},
            "ConditionExpression": "v = :expected" if expected else "attribute_not_exists(k)",
            "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
        }
        body |= {"ExpressionAttributeValues": {":expected": {"S": expected}}} if expected else {}
        if (reply := await self._call("PutItem", body, operation)) is not None:
            found = value_of(reply.body.get("Item")) if reply.error else expected
            self._history.end(operation, done=not reply.error, found=found)
            self._seen[key] = found if reply.error else operation.value

    async def _delete(self, key: str) -> None:
        operation = self._history.begin(self._client.name, key, "delete")
        reply = await self._call("DeleteItem", {"Key": _key(key), "ReturnValues": "ALL_OLD"}, operation)
        if reply is not None:
            self._history.end(operation, done=True, found=value_of(reply.body.get("Attributes")))

    async def _statement(self, key: str) -> None:
        operation = self._begin(key, "replace", expected=None)
        body = {
            "Statement": f"INSERT INTO {self._table} VALUE {{'k': ?, 's': ?, 'v': ?, 'prev': '{NOTHING}'}}",
            "Parameters": list(_item(operation).values()),
        }
        if (reply := await self._call("ExecuteStatement", body, operation)) is not None:
            self._history.end(operation, done=not reply.error, found=UNKNOWN if reply.error else None)

    async def _batch(self, _: str) -> None:
        operations = [self._begin(key, "put") for key in self._random.sample(KEYS, 3)]
        puts = [{"PutRequest": {"Item": _item(operation)}} for operation in operations]
        if (reply := await self._call("BatchWriteItem", {"RequestItems": {self._table: puts}})) is not None:
            left = [name_of(put["PutRequest"]["Item"]) for put in reply.body["UnprocessedItems"].get(self._table, [])]
            for operation in operations:
                if operation.key not in left:
                    self._history.end(operation, done=True)

    def _begin(self, key: str, kind: Any, **asked: Any) -> ItemOperation:
        token = f"{self._client.name}.{next(self._numbers)}"
        return self._history.begin(self._client.name, key, kind, value=token, **asked)

    async def _call(self, operation: str, body: dict[str, Any], write: ItemOperation | None = None) -> Reply | None:
        """The reply, if it is a success or a failed condition."""
        history = self._history
        named = {} if operation in ("ExecuteStatement", "BatchWriteItem") else {"TableName": self._table}
        reply = await self._client.call_once(operation, named | body)
        if reply is None or reply.error in ("", CONDITION_FAILED, "DuplicateItemException"):
            return reply
        if reply.error not in (CONFLICT, "ResourceNotFoundException", "ServiceUnavailable", "InternalServerError"):
            history.unexpected.append(f"{history.now():.6f} {operation} {body}: {reply.error} {reply.body}")
        is_unknown = reply.error == "InternalServerError" or OUTCOME_UNKNOWN in reply.body.get("message", "")
        if write is not None and not is_unknown:
            write.returned = history.now()
            history.operations.remove(write)
            history.refused.append(write)
            history.conflicts += [write] if reply.error == CONFLICT else []
        return None


def _key(name: str) -> dict[str, Any]:
    partition, _, place = name.partition("/")
    return {"k": {"S": partition}, "s": {"S": place or "-"}}


def _item(operation: ItemOperation) -> dict[str, Any]:
    return _key(operation.key) | {"v": {"S": operation.value}}
