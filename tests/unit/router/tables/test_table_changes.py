"""Changes of a table at awkward moments: during an upgrade, beside a new index, and after earlier changes."""

import msgspec
import pytest

from tests.support.fakes.router_tables import ARN, NOW, POLICY, Catalog, ask, error, on_demand
from trizone.api.tables.attachments import stream_label
from trizone.dynamo.errors import ApiError

TABLE = {"ResourceArn": f"{ARN}abc"}


class HalfUpgraded(Catalog):
    feature_level = 0


class ElectingLeaders(Catalog):
    async def wait_for(self, *_):
        self.set_tables(tuple(msgspec.structs.replace(table, status="ACTIVE") for table in self.tables))
        return True


async def test_a_change_waits_for_the_leaders_of_a_new_index():
    catalog = ElectingLeaders(on_demand(status="UPDATING"))
    await ask("UpdateTable", {"TableName": "abc", "DeletionProtectionEnabled": True}, catalog)
    assert (catalog.named("abc").status, catalog.named("abc").deletion_protection) == ("ACTIVE", True)


async def test_a_setting_that_older_processes_would_drop_is_refused_for_now():
    body = {"TableName": "abc", "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}
    with pytest.raises(ApiError, match=r"ServiceUnavailable.*finish the upgrade"):
        await ask("UpdateContinuousBackups", body, HalfUpgraded(on_demand()))


async def test_revisions_survive_the_upgrade_and_grow_while_the_clock_stands():
    old = HalfUpgraded(on_demand())
    revision = (await ask("PutResourcePolicy", {**TABLE, "Policy": POLICY}, old))["RevisionId"]
    assert old.named("abc").policy_revision == 0
    catalog = Catalog(*old.tables)
    for policy in (POLICY.replace("Allow", "Deny"), POLICY):
        put = await ask("PutResourcePolicy", {**TABLE, "Policy": policy, "ExpectedRevisionId": revision}, catalog)
        assert int(put["RevisionId"]) > int(revision)
        revision = put["RevisionId"]


async def test_a_change_of_the_class_counts_for_30_days():
    body = {"TableName": "abc", "TableClass": "STANDARD_INFREQUENT_ACCESS"}
    found = await error("UpdateTable", body, on_demand(table_class_changed_before=NOW - 29 * 86_400))
    assert found.type == "LimitExceededException"
    catalog = Catalog(on_demand(table_class_changed_before=NOW - 30 * 86_400))
    await ask("UpdateTable", body, catalog)
    assert catalog.named("abc").table_class == body["TableClass"]


def test_a_table_may_be_called_stream():
    assert [stream_label(ARN + path) for path in ("stream", "stream/index/i", "stream/stream/7")] == ["", "", "7"]
