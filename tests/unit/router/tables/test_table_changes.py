"""Changes of a table at awkward moments: after an upgrade, beside a new index, and after earlier changes."""

import msgspec

from tests.support.fakes.router_tables import ARN, NOW, POLICY, Catalog, ask, error, on_demand
from trizone.api.tables.attachments import stream_label

TABLE = {"ResourceArn": f"{ARN}abc"}


class ElectingLeaders(Catalog):
    async def wait_for(self, *_):
        self.set_tables(tuple(msgspec.structs.replace(table, status="ACTIVE") for table in self.tables))
        return True


async def test_a_change_waits_for_the_leaders_of_a_new_index():
    catalog = ElectingLeaders(on_demand(status="UPDATING"))
    await ask("UpdateTable", {"TableName": "abc", "DeletionProtectionEnabled": True}, catalog)
    assert (catalog.named("abc").status, catalog.named("abc").deletion_protection) == ("ACTIVE", True)


async def test_revisions_survive_the_upgrade_and_grow_while_the_clock_stands():
    catalog = Catalog(on_demand(resource_policy=POLICY))  # as release 0.1.0 stored it, without a revision
    revision = (await ask("GetResourcePolicy", TABLE, catalog))["RevisionId"]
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
