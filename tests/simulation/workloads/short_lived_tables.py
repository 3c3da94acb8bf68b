"""Tables that are created, written, read and deleted within moments, as an application's tests do it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from random import Random
from typing import Any, Final

from tests.simulation.workloads.bank import table_definition
from tests.simulation.workloads.client import Client
from tests.simulation.workloads.items import global_index

INDEX: Final = "by_value"
DELETED_SHARE: Final = 0.85


class _Interrupted(Exception):  # noqa: N818
    """A request failed, so the table's content is unknown."""


class ShortLivedTables:
    """Works for as long as `is_calm`, during which every request must succeed. `wrong` lists what did not.

    The client must keep to one router, because a read of an index waits only for that router's writes.
    """

    def __init__(self, client: Client, random: Random, is_calm: Callable[[], bool]) -> None:
        self.wrong: list[str] = []
        self._client = client
        self._random = random
        self._is_calm = is_calm
        self._numbers = count()
        self._name = self._new_name()

    async def step(self) -> None:
        """Go through the life of one table. A few stay for the checkers, and the others pass their name on."""
        if not self._is_calm():
            return
        with suppress(_Interrupted):
            await self._create()
            written = [str(next(self._numbers)) for _ in range(self._random.choice((0, 1, 4)))]
            for key in written:
                await self._call("PutItem", Item={"id": {"S": key}, "v": {"S": key}})
            await asyncio.sleep(self._random.uniform(0, 0.1))
            if self._random.random() < 0.5:
                await self._expect(written, ConsistentRead=True)
            if self._random.random() < 0.5:
                await self._expect(written, IndexName=INDEX)
            if self._random.random() < DELETED_SHARE:
                await self._call("DeleteTable")
                return
        self._name = self._new_name()

    def _new_name(self) -> str:
        return f"short-lived-{next(self._numbers)}"

    async def _create(self) -> None:
        definition = table_definition(self._name)
        definition["AttributeDefinitions"].append({"AttributeName": "v", "AttributeType": "S"})
        definition["GlobalSecondaryIndexes"] = [global_index(INDEX)]
        if self._random.random() < 0.3:
            definition["StreamSpecification"] = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
        await self._call("CreateTable", **definition)

    async def _expect(self, written: list[str], **options: Any) -> None:
        found = [item["id"]["S"] for item in (await self._call("Scan", **options))["Items"]]
        if sorted(found) != sorted(written) and self._is_calm():
            self.wrong.append(f"a scan of {self._name} with {options} finds {found} instead of {written}")

    async def _call(self, operation: str, **members: Any) -> dict[str, Any]:
        reply = await self._client.call(operation, {"TableName": self._name, **members})
        if reply is None or reply.error:
            if self._is_calm():
                self.wrong.append(f"{operation} of {self._name} failed: {reply}")
            raise _Interrupted
        return reply.body
