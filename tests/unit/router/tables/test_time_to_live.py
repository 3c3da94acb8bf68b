"""Changes of a table's time to live, by the clock."""

from typing import Any

import msgspec
import pytest

from tests.support.samples.partition import TABLE
from trizone.dynamo.errors import ApiError
from trizone.router.apis.dynamodb.update_time_to_live import CHANGE_SECONDS_MIN, changed_table

ON: dict[str, Any] = {"Enabled": True, "AttributeName": "expires"}
OFF: dict[str, Any] = {"Enabled": False, "AttributeName": "expires"}


def test_changes_wait_for_each_other() -> None:
    on = changed_table(TABLE, ON, 1_000_000.0)
    assert on == msgspec.structs.replace(TABLE, ttl_attribute="expires", ttl_changed=1_000_000.0)
    with pytest.raises(ApiError, match="multiple times within a fixed interval"):
        changed_table(on, OFF, 1_000_000.0 + CHANGE_SECONDS_MIN - 1)
    off = changed_table(on, OFF, 1_000_000.0 + CHANGE_SECONDS_MIN)
    assert off == msgspec.structs.replace(TABLE, ttl_changed=1_000_000.0 + CHANGE_SECONDS_MIN)
    with pytest.raises(ApiError, match="multiple times within a fixed interval"):
        changed_table(off, ON, 1_000_001.0 + CHANGE_SECONDS_MIN)
    assert changed_table(off, {**ON, "AttributeName": "other"}, 1e7).ttl_attribute == "other"


def test_a_change_that_a_wrong_clock_has_dated_blocks_no_other() -> None:
    table = msgspec.structs.replace(TABLE, ttl_changed=100_000.0)
    assert changed_table(table, {"Enabled": True, "AttributeName": "until"}, 10_000.0).ttl_changed == 10_000.0
