"""A leader proposes a table's new definition only if it can encrypt it."""

import pytest
from msgspec.structs import replace

from tests.support.builders.node import LoneNode
from tests.support.stored_rows import KEYS
from trizone.storagenode.core.store_errors import StoreBroken


@pytest.mark.parametrize("is_damaged", [False, True])
async def test_a_leader_holds_back_a_definition_whose_keys_it_lacks_also_if_damage_keeps_it_from_locking(
    is_damaged, monkeypatch
):
    def damaged_row(_):
        raise StoreBroken("a page is damaged")

    node = LoneNode()
    leader = node.leader()
    table, last = leader.partition.schema, leader.replica.last_position
    if is_damaged:
        monkeypatch.setattr(leader.store, "row", damaged_row)
    leader.want_schema(replace(table, schema_version=table.schema_version + 1, encryption=KEYS))
    assert (leader.locked, leader.needs_repair) == (not is_damaged, is_damaged)
    assert (leader.replica.last_position, leader.is_halted, node.tasks.error) == (last, False, None)
