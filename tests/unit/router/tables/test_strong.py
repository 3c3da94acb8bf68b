"""UpdateTable's rules for strong consistency, and the description. Expected texts: see `router/tables/strong.py`."""

import pytest
from msgspec.structs import replace

from tests.support.builders.router import OfflineCatalog, request_context, router_settings
from trizone.api.arns import Arns
from trizone.api.tables.table_description import describe
from trizone.cluster.archive.records import recorded_table, restored_table
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.errors import ApiError
from trizone.dynamo.journals import in_state, without_journal
from trizone.router.apis.dynamodb import create_table, update_table, update_time_to_live
from trizone.router.tables.global_tables import made_global_table
from trizone.router.tables.strong import check_deletable, check_strong_request

HERE, SECOND, THIRD, FOURTH = REGIONS = ("us-east-1", "us-east-2", "us-west-2", "eu-west-1")
STRONG = {"MultiRegionConsistency": "STRONG"}


def strong_context():
    catalog = OfflineCatalog(Topology(), REGIONS)
    return request_context(catalog=catalog, settings=router_settings(replicators=("replicator:1",)))


def regions(action, *replicas, witness=None):
    lists = {"ReplicaUpdates": replicas, "GlobalTableWitnessUpdates": [witness] if witness else []}
    return {name: [{action: {"RegionName": each}} for each in named] for name, named in lists.items() if named}


def updated(table, body):
    check_strong_request(body, HERE)
    update_table.check_request(body)
    return update_table.changed_table(table, body, strong_context())


def shown(table):
    described = describe(table, HERE, "000000000000", 0.0)
    replicas = [each["ReplicaStatus"] for each in described.get("Replicas", ())]
    witnesses = [each["WitnessStatus"] for each in described.get("GlobalTableWitnesses", ())]
    return described["TableStatus"], described.get("MultiRegionConsistency"), replicas, witnesses


REQUEST = {
    "TableName": "orders",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}
PLAIN = replace(create_table.table_of(REQUEST, strong_context()), status="ACTIVE")
FOUND, DISSOLVE = STRONG | regions("Create", SECOND, witness=THIRD), regions("Delete", SECOND, witness=THIRD)
NEW = updated(PLAIN, FOUND)
TABLES = {
    "plain": PLAIN,
    "expiring": replace(PLAIN, ttl_attribute="expires"),
    "eventual": updated(PLAIN, {"MultiRegionConsistency": "EVENTUAL"} | regions("Create", FOURTH)),
    "legacy": made_global_table(PLAIN, [HERE], HERE, REGIONS, 1.0),
    "witnessed": in_state(NEW, "ACTIVE"),
    "three": in_state(updated(PLAIN, STRONG | regions("Create", SECOND, THIRD)), "ACTIVE"),
    "joining": replace(NEW, journal=replace(NEW.journal, regions=(SECOND, HERE, THIRD))),
    "ending": in_state(NEW, "ENDING"),
    "ended": without_journal(NEW, "CUT_OFF", 0),
}


@pytest.mark.parametrize(
    ("table", "body", "expected"),
    [
        ("plain", STRONG, "At least one of"),
        ("plain", STRONG | regions("Create", witness=THIRD), "At least one of"),
        ("plain", STRONG | regions("Create", SECOND), "Unsupported replica count"),
        ("plain", STRONG | regions("Create", SECOND, FOURTH, witness=THIRD), "Unsupported replica count"),
        ("plain", regions("Create", SECOND, witness=THIRD), "must be set as STRONG"),
        ("plain", STRONG | regions("Create", SECOND, witness=SECOND), "Cannot target multiple regions"),
        ("plain", STRONG | regions("Create", SECOND, witness=HERE), "witness in the same region"),
        ("plain", STRONG | regions("Create", SECOND, witness="us-west-1"), "set to STRONG: [us-west-1]."),
        ("plain", FOUND | {"DeletionProtectionEnabled": True}, "must not also modify other fields"),
        ("plain", FOUND | {"GlobalTableWitnessUpdates": [{}]}, "Exactly one of Create and Delete"),
        ("plain", DISSOLVE, "without these witnesses: [us-west-2]."),
        ("expiring", FOUND, "Time To Live is not supported"),
        ("eventual", FOUND, "unsupported on existing global table"),
        ("legacy", FOUND, "unsupported on existing global table"),
        ("witnessed", {"MultiRegionConsistency": "EVENTUAL"} | regions("Create", FOURTH), "unsupported on existing"),
        ("witnessed", regions("Create", FOURTH), "Cannot add replicas"),
        ("witnessed", STRONG | DISSOLVE, "Only Replica Create actions"),
        ("witnessed", regions("Delete", SECOND), "does not include all witnesses"),
        ("witnessed", regions("Delete", witness=THIRD), "At least one of"),
        ("witnessed", regions("Delete", SECOND, witness=FOURTH), "without these witnesses: [eu-west-1]."),
        ("witnessed", regions("Delete", SECOND, THIRD), "without these replicas: [us-west-2]."),
        ("three", regions("Delete", SECOND), "Deletion of only one table replica"),
        ("joining", DISSOLVE, "ResourceInUseException"),
        ("ending", DISSOLVE, "ResourceInUseException"),
        ("ended", FOUND, "ResourceInUseException"),
    ],
)
def test_a_refused_update(table, body, expected):
    with pytest.raises(ApiError) as raised:
        updated(TABLES[table], body)
    assert expected in str(raised.value)


def test_other_operations_cannot_break_the_rules():
    table = TABLES["witnessed"]
    with pytest.raises(ApiError, match="Time To Live is not supported"):
        update_time_to_live.changed_table(table, {"Enabled": True, "AttributeName": "expires"}, 0.0)
    with pytest.raises(ApiError, match="Deletion of only one"):
        check_deletable(table)
    with pytest.raises(ApiError, match=r"2017\.11\.29 is not supported"):
        made_global_table(table, [HERE, FOURTH], HERE, REGIONS, 1.0)


def test_the_description_follows_the_journal():
    assert (NEW.journal.regions, NEW.journal.witness, NEW.stream) == ((HERE, SECOND, THIRD), THIRD, None)
    assert shown(NEW) == shown(in_state(NEW, "STARTING")) == ("UPDATING", "STRONG", ["CREATING"], ["CREATING"])
    assert shown(TABLES["witnessed"]) == ("ACTIVE", "STRONG", ["ACTIVE"], ["ACTIVE"])
    assert shown(updated(TABLES["witnessed"], DISSOLVE)) == ("UPDATING", "STRONG", ["DELETING"], ["DELETING"])
    assert shown(updated(NEW, DISSOLVE)) == ("ACTIVE", None, ["DELETING"], ["DELETING"])
    assert shown(TABLES["ended"]) == ("ACTIVE", None, [], ["DELETING"])
    assert shown(TABLES["eventual"]) == ("ACTIVE", None, ["CREATING"], [])


def test_a_failed_creation_shows_its_reason_and_can_be_tried_again():
    failed = without_journal(NEW, "CREATION_FAILED", 0, failure="It has items.")
    assert shown(failed) == ("ACTIVE", None, ["CREATION_FAILED"], [])
    assert describe(failed, HERE, "0", 0.0)["Replicas"][0]["ReplicaStatusDescription"] == "It has items."
    assert shown(updated(failed, FOUND)) == shown(NEW)


def test_any_stream_will_do_and_may_change():
    keys_only = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}
    table = updated(updated(PLAIN, keys_only), FOUND)
    assert table.stream.view == "KEYS_ONLY"
    assert updated(table, {"StreamSpecification": {"StreamEnabled": False}}).stream is None


@pytest.mark.parametrize("name", ["witnessed", "ended"])
def test_no_backup_or_restored_table_has_a_journal(name):
    for table in (recorded_table(TABLES[name]), restored_table(TABLES[name], "copy", "id", 0.0)):
        assert (table.journal, table.ended_journal, table.replicas) == (None, None, ())


@pytest.mark.parametrize(
    ("body", "action", "on_items"),
    [(FOUND, "Create", "Scan Query GetItem PutItem UpdateItem DeleteItem BatchWriteItem"), (DISSOLVE, "Delete", "")],
)
def test_a_witness_needs_a_permission_in_its_region(body, action, on_items):
    of_replica = (f"{action}Table", f"{action}TableReplica", *on_items.split())
    asked = update_table.SPEC.permissions("UpdateTable", {"TableName": "orders", **body}, Arns(HERE, "1"))
    assert [each[:2] for each in asked] == [
        ("dynamodb:UpdateTable", "arn:aws:dynamodb:us-east-1:1:table/orders"),
        (f"dynamodb:{action}GlobalTableWitness", "arn:aws:dynamodb:us-west-2:1:table/orders"),
        *((f"dynamodb:{each}", f"arn:aws:dynamodb:{SECOND}:1:table/orders") for each in of_replica),
    ]
