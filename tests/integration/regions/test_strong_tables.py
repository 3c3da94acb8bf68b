"""Global tables with strong consistency, through boto3: their life cycle, every path to their items, and faults."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest
from botocore.exceptions import ClientError

from tests.integration.backups.calls import back_up, refusal
from tests.integration.backups.transfers import ended
from tests.integration.faults.programs import (
    INDEXES,
    NO_RETRIES,
    STREAM,
    create_table,
    get,
    ids,
    increment,
    key,
    put,
    puts,
)
from tests.integration.regions.linked import Regions
from tests.integration.regions.strong_calls import HERE, REGIONS, THERE, THIRD, shown, strong_table, updates
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.console.session import ConsoleSession
from trizone.storagenode.replica_metrics import table_metrics
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.timeout(400)


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    return tmp_path_factory.mktemp("archive")


@pytest.fixture(scope="module")
def cluster(archive):
    with Cluster(
        other_regions=REGIONS[1:], settings={"archive": archive.as_uri(), "retry_seconds": 8, **LIVE_EXPORTS}
    ) as running:
        yield running


@pytest.fixture
def clients(cluster):
    yield [cluster.client(region=region, config=NO_RETRIES) for region in REGIONS]
    for region in REGIONS:
        cluster.faults_in(region).clear()


@pytest.mark.slow
def test_a_table_with_a_witness_is_dissolved_from_the_other_replica_which_keeps_the_items(clients):
    here, there, third = clients
    table = strong_table(clients, has_witness=True)
    assert shown(third, table) is None
    put(here, table, "a")
    assert ids(there, table) == "a"
    for client in (here, there):
        assert "Deletion of only one table replica" in refusal(client.delete_table, TableName=table)
    eventually(lambda: shown(there, table) == ("STRONG", {HERE: "ACTIVE", THIRD: "ACTIVE"}))
    there.update_table(TableName=table, **updates("Delete", HERE, witness=THIRD))
    eventually(lambda: (shown(here, table), shown(there, table)) == (None, (None, {})))
    there.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": key("b")}}])
    assert ids(there, table) == "ab"
    there.delete_table(TableName=table)


@pytest.mark.slow
def test_a_table_with_an_item_in_any_partition_is_refused(cluster, clients):
    table = create_table(here := clients[0])
    cluster.split(table, "m")
    for name in "abcd":
        put(here, table, name)
        assert "Only an empty table" in refusal(here.update_table, TableName=table, **updates("Create", THERE, THIRD))
        here.delete_item(TableName=table, Key=key(name))
    here.update_table(TableName=table, **updates("Create", THERE, THIRD))
    eventually(lambda: shown(here, table) == ("STRONG", {THERE: "ACTIVE", THIRD: "ACTIVE"}))


@pytest.mark.slow
def test_a_taken_name_fails_the_creation_and_both_tables_go_on(clients):
    here, there, third = clients
    table = create_table(here)
    described = here.describe_table(TableName=table)["Table"]
    schema = {name: described[name] for name in ("TableName", "KeySchema", "AttributeDefinitions")}
    third.create_table(**schema, BillingMode="PAY_PER_REQUEST")
    here.update_table(TableName=table, **updates("Create", THERE, THIRD))
    eventually(lambda: shown(here, table)[1].get(THIRD) == "CREATION_FAILED")
    put(here, table, "a")
    put(third, table, "b")
    assert (shown(here, table)[0], ids(here, table), ids(third, table)) == (None, "a", "b")
    eventually(lambda: shown(there, table) is None)


@pytest.mark.slow
def test_every_write_is_seen_at_once_by_every_consistent_read_elsewhere(cluster, clients):
    table = strong_table(clients)
    cluster.faults.region_latency(0.02)
    here, there, third = clients

    def seen():
        found = ids(third, table)
        assert ids(there, table) == found
        return found

    def statement(text):
        return {"Statement": text.format(f'"{table}"')}

    put(here, table, "a")
    assert get(there, table) == key("a")
    assert there.update_item(**increment(table), ReturnValues="ALL_OLD")["Attributes"] == key("a")
    values = {"KeyConditionExpression": "id = :id", "ExpressionAttributeValues": {":id": {"S": "a"}}}
    assert third.query(TableName=table, ConsistentRead=True, **values)["Items"] == [key("a") | {"n": {"N": "1"}}]
    assert not third.batch_write_item(RequestItems={table: puts("bcd")})["UnprocessedItems"]
    wanted = {table: {"Keys": [key(name) for name in "bcdx"], "ConsistentRead": True}}
    assert len(here.batch_get_item(RequestItems=wanted)["Responses"][table]) == 3
    here.delete_item(TableName=table, Key=key("b"))
    assert seen() == "acd"
    here.batch_write_item(RequestItems={table: [{"DeleteRequest": {"Key": key("c")}}, *puts("e")]})
    assert seen() == "ade"
    here.execute_statement(**statement("INSERT INTO {} VALUE {{'id': 'f'}}"))
    assert "DuplicateItem" in refusal(there.execute_statement, **statement("INSERT INTO {} VALUE {{'id': 'f'}}"))
    there.execute_statement(**statement("UPDATE {} SET n = 7 WHERE id = 'f'"))
    found = third.execute_statement(**statement("SELECT n FROM {} WHERE id = 'f'"), ConsistentRead=True)
    assert found["Items"] == [{"n": {"N": "7"}}]
    batch = (
        "DELETE FROM {} WHERE id = 'd'",
        "INSERT INTO {} VALUE {{'id': 'g'}}",
        "UPDATE {} SET n = 1 WHERE id = 'x'",
    )
    responses = here.batch_execute_statement(Statements=[statement(each) for each in batch])["Responses"]
    assert [each.get("Error", {}).get("Code") for each in responses] == [None, None, "ConditionalCheckFailed"]
    assert seen() == "aefg"
    absent = {"ConditionExpression": "attribute_not_exists(id)"}
    assert "ConditionalCheckFailed" in refusal(third.put_item, TableName=table, Item=key("g"), **absent)


@pytest.mark.extended
def test_transactions_are_refused_as_a_whole(clients):
    table, plain = strong_table(clients), create_table(here := clients[0])
    for call, request in (
        (here.transact_write_items, [{"Put": {"TableName": name, "Item": key("a")}} for name in (plain, table)]),
        (here.transact_get_items, [{"Get": {"TableName": table, "Key": key("a")}}]),
    ):
        assert "Transactions are not supported" in refusal(call, TransactItems=request)
    statements = [{"Statement": f"INSERT INTO \"{table}\" VALUE {{'id': 'a'}}"}]
    assert "Transactions are not supported" in refusal(here.execute_transaction, TransactStatements=statements)
    assert ids(here, table) == ids(here, plain) == ""


@pytest.mark.slow
def test_concurrent_increments_count_once_or_conflict(cluster, clients):
    table = strong_table(clients)
    cluster.faults.region_latency(0.02)

    def add(client):
        try:
            return int(client.update_item(**increment(table), ReturnValues="ALL_NEW")["Attributes"]["n"]["N"])
        except ClientError as error:
            return error.response["Error"]["Code"]

    with ThreadPoolExecutor(6) as pool:
        outcomes = list(pool.map(add, clients * 15))
    counted = sorted(each for each in outcomes if each != "ReplicatedWriteConflictException")
    assert counted == list(range(1, len(counted) + 1))
    assert [get(client, table)["n"]["N"] for client in clients] == [str(len(counted))] * 3


@pytest.mark.slow
def test_a_bulk_put_goes_through_the_journal(archive, clients):
    table = strong_table(clients)
    (bucket := archive / "buckets" / table).mkdir(parents=True)
    (bucket / "in").write_text("".join(json.dumps({"Item": key(name)}) + "\n" for name in "abcdef"))
    started = clients[0].start_bulk_put_items(
        TableName=table,
        InputS3Configuration={"S3Bucket": table, "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"},
        OutputS3Configuration={"S3Bucket": table, "S3KeyPrefix": "out", "OutputType": ["ERROR"]},
    )
    assert ended(clients[0], started)["BulkOperationStatus"] == "COMPLETED"
    assert [ids(client, table) for client in clients] == ["abcdef"] * 3


@pytest.mark.slow
def test_indexes_streams_and_triggers_follow_writes_of_any_region_across_a_split(cluster, clients):
    table, events = strong_table(clients, GlobalSecondaryIndexes=INDEXES, StreamSpecification=STREAM), []
    cluster.triggers.add(table, lambda event, _: events.extend(event["Records"]), starting_position="TRIM_HORIZON")
    for step, client in enumerate(clients * 2):
        if step == 3:
            cluster.split(table, "m")
        client.update_item(**increment(table))
        put(client, table, "uvwxyz"[step])
    for client in clients:
        assert ids(client, table) == "auvwxyz"
        eventually(lambda client=client: ids(client, table, IndexName="by-id") == "auvwxyz")
    cluster.triggers.wait()
    images = [each["dynamodb"]["NewImage"] for each in events]
    assert ([each["n"]["N"] for each in images if "n" in each], len(images)) == (list("123456"), 12)
    assert all(each["dynamodb"]["ApproximateCreationDateTime"] > time.time() - 3600 for each in events)


@pytest.mark.slow
def test_an_index_that_is_added_later_reaches_every_region(clients):
    table = strong_table(clients, has_witness=True)
    put(clients[0], table)
    definitions = [{"AttributeName": "id", "AttributeType": "S"}]
    clients[1].update_table(
        TableName=table, AttributeDefinitions=definitions, GlobalSecondaryIndexUpdates=[{"Create": INDEXES[0]}]
    )
    for client in clients[:2]:
        eventually(lambda client=client: _index_states(client, table) == ["ACTIVE"])
        eventually(lambda client=client: ids(client, table, IndexName="by-id") == "a")  # the journal may bring it later


def _index_states(client, table):
    indexes = client.describe_table(TableName=table)["Table"].get("GlobalSecondaryIndexes", ())
    return [each["IndexStatus"] for each in indexes]


@pytest.mark.slow
def test_a_throttled_write_happens_nowhere(cluster, clients):
    units = {"ReadCapacityUnits": 1000, "WriteCapacityUnits": 1}
    table, written = strong_table(clients), []
    clients[0].update_table(TableName=table, BillingMode="PROVISIONED", ProvisionedThroughput=units)
    cluster.set_throttling(table, "on")

    def is_throttled():
        try:
            put(clients[0], table, name := chr(ord("A") + len(written)), text="x" * 100_000)
        except clients[0].exceptions.ProvisionedThroughputExceededException:
            return True
        return written.append(name)

    eventually(is_throttled)
    assert ids(clients[1], table, ConsistentRead=True, ProjectionExpression="id") == "".join(written)


@pytest.mark.slow
def test_a_backup_has_the_other_regions_last_write_and_restores_to_a_plain_table(cluster, clients):
    writer, distant, _ = clients
    table = strong_table(clients)
    cluster.faults_in(THERE).region_latency(1)
    put(writer, table)
    arn = back_up(distant, table)
    described = partial(distant.describe_backup, BackupArn=arn)
    eventually(lambda: described()["BackupDescription"]["BackupDetails"]["BackupStatus"] == "AVAILABLE")
    distant.restore_table_from_backup(TargetTableName=(copy := f"{table}-copy"), BackupArn=arn)
    eventually(lambda: distant.describe_table(TableName=copy)["Table"]["TableStatus"] == "ACTIVE")
    distant.transact_write_items(TransactItems=[{"Put": {"TableName": copy, "Item": key("b")}}])
    assert (shown(distant, copy), ids(distant, copy), ids(writer, table)) == ((None, {}), "ab", "a")


@pytest.mark.slow
def test_an_export_has_the_other_regions_last_write(archive, cluster, clients):
    writer, distant, _ = clients
    table = strong_table(clients)
    (archive / "buckets" / table).mkdir(parents=True)
    cluster.faults_in(THERE).region_latency(1)
    put(writer, table)
    arn = distant.describe_table(TableName=table)["Table"]["TableArn"]
    export = ended(distant, distant.export_table_to_point_in_time(TableArn=arn, S3Bucket=table))
    assert (export["ExportStatus"], export["ItemCount"]) == ("COMPLETED", 1)


@pytest.mark.extended
def test_a_region_that_is_cut_off_serves_only_eventual_reads_and_catches_up(cluster, clients):
    here, there, _ = clients
    table = strong_table(clients, has_witness=True)
    put(here, table, "a")
    with cluster.faults.cut_region():
        put(cluster.client(region=THERE), table, "b")
        assert ids(here, table, ConsistentRead=False) == "a"
        with pytest.raises(ClientError) as raised:
            get(here, table)
        assert raised.value.response["ResponseMetadata"]["HTTPStatusCode"] >= 500
    eventually(lambda: ids(here, table, ConsistentRead=False) == "ab")
    assert ids(here, table) == ids(there, table) == "ab"


@pytest.mark.slow
def test_the_console_shows_the_leader_and_a_silent_region(cluster, clients):
    table = strong_table(clients, has_witness=True)
    with closing(ConsoleSession(parse_endpoint(cluster.endpoint), HERE)) as session:
        eventually(lambda: session.details(table).facts()["Journal"] == f"Led by {HERE}")
        with cluster.faults_in(THIRD).cut_region():
            eventually(lambda: session.details(table).journal == f"Led by {HERE}; {THIRD} does not answer")


@pytest.mark.slow
def test_a_creation_that_waits_for_a_region_can_be_given_up(cluster, clients):
    table = create_table(here := clients[0])
    with cluster.faults_in(THIRD).cut_region():
        here.update_table(TableName=table, **updates("Create", THERE, witness=THIRD))
        assert shown(here, table) == ("STRONG", {THERE: "CREATING", THIRD: "CREATING"})
        here.update_table(TableName=table, **updates("Delete", THERE, witness=THIRD))
        put(cluster.client(), table)
    eventually(lambda: (shown(here, table), shown(clients[1], table)) == ((None, {}), None))
    assert ids(here, table) == "a"


@pytest.mark.slow
def test_a_region_that_is_lost_does_not_keep_the_others_from_dissolving(cluster, clients):
    here, there, third = clients
    table = strong_table(clients)
    put(third, table, "a")
    with cluster.faults_in(THIRD).cut_region():
        here.update_table(TableName=table, **updates("Delete", THERE, THIRD))
        eventually(lambda: shown(here, table)[0] != "STRONG" and shown(there, table) is None)
        put(here, table, "b")
    eventually(lambda: (shown(here, table), shown(third, table)) == ((None, {}), None))
    assert ids(here, table) == "ab"


@pytest.fixture
def linked(tmp_path):
    with Regions(tmp_path, *REGIONS) as running:
        yield running


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["STRONG", "EVENTUAL"])
def test_a_write_consumes_its_units_once_in_each_replica(linked, mode):
    def consumed(region):
        usages = [
            (node.topology, each)
            for node in linked.clusters[region].nodes
            for each in node.parts.usage.meters.usages.items()
        ]
        return sum(usage.writes.consumed for topology, (id_, usage) in usages if topology.table(id_).name == table)

    def replicated(region):
        families = [each for node in linked.clusters[region].nodes for each in table_metrics(node)]
        return sum(each.value for family in families for each in family.samples if "replicated_write" in each.name)

    here, there, _ = clients = [linked.client(region) for region in REGIONS]
    if mode == "STRONG":
        table = strong_table(clients, has_witness=True)
    else:
        here.update_table(TableName=(table := create_table(here)), ReplicaUpdates=[{"Create": {"RegionName": THERE}}])
        eventually(lambda: shown(here, table) == (None, {THERE: "ACTIVE"}))
    item = key("a") | {"text": {"S": "x" * 2500}}
    reply = here.put_item(TableName=table, Item=item, ReturnConsumedCapacity="TOTAL")
    eventually(lambda: get(there, table))
    assert (reply["ConsumedCapacity"]["CapacityUnits"], *map(consumed, REGIONS)) == (3, 3, 3, 0)
    assert list(map(replicated, REGIONS)) == [3, 3, 0]
    here.update_table(TableName=table, **updates("Delete", THERE, witness=THIRD if mode == "STRONG" else None))
    eventually(lambda: shown(here, table) == (None, {}))
    put(here, table, "b")
    assert (consumed(HERE), replicated(HERE)) == (4, 3)
