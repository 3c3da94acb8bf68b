"""A region's copy of a journal, read from a store that hides a row."""

from unittest.mock import AsyncMock, Mock

import pytest

from trizone.dynamo.errors import ApiError
from trizone.replicator.strong.store import JournalHead, JournalStore


async def test_entries_after_a_hidden_one_do_not_take_its_position(monkeypatch):
    monkeypatch.setattr("trizone.replicator.strong.store._shares_clock_with_nodes", lambda _: False)
    entry = {"epoch": {"N": "1"}, "kind": {"N": "0"}, "payload": {"B": ""}}
    rows = [entry | {"name": {"S": f"log/{7:016x}/{position:016x}"}} for position in (1, 2, 3)]
    store = JournalStore(Mock(rows=Mock(page=AsyncMock(return_value=rows))), JournalHead(7, 1, (1, 1)), 5)
    assert [each.position for each in await store.read(1, 3)] == [1, 2, 3]
    del rows[1]
    with pytest.raises(ApiError, match="hides an entry"):
        await store.read(1, 3)
