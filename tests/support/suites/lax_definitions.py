"""Sends generated table definitions to moto and to a lenient Trizone, and compares what their indexes then return.

Usage: python -m lax_definitions COUNT SEED. It prints each difference, and then a line of totals.
"""

import copy
import itertools
import random
import sys
from collections import Counter

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from moto import mock_aws

import trizone.suite
from trizone.testing.redirect.run import SuiteRun

GLOBAL, LOCAL = "GlobalSecondaryIndexes", "LocalSecondaryIndexes"
UNITS = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
MANY = [f"a{number}" for number in range(120)]
ITEM = {name: {"S": name} for name in ("id", "at", "owner", "kind", "other", *MANY)}
ALL = {"ProjectionType": "ALL"}


def keys(text):
    """Return a KeySchema: "id at" is a HASH and a RANGE key. A prefix "H:" or "R:" overrides the type."""
    types = {"H": "HASH", "R": "RANGE", "X": "SORT"}
    words = [word if ":" in word else f"{'R' if at else 'H'}:{word}" for at, word in enumerate(text.split())]
    return [{"AttributeName": word[2:], "KeyType": types[word[0]]} for word in words]


def index(name, schema, projection=ALL):
    return {"IndexName": name, "KeySchema": keys(schema), "Projection": projection}


def including(attributes):
    return {"ProjectionType": "INCLUDE", "NonKeyAttributes": attributes}


TABLE_VARIANTS = {
    "KeySchema": [keys(each) for each in ("id", "R:at H:id", "H:at H:id", "id id", "R:id", "id X:at", "id at kind")],
    "BillingMode": ["PROVISIONED", "PAY_PER_REQUEST", "ON_DEMAND"],
    "ProvisionedThroughput": [UNITS, dict.fromkeys(UNITS, 0), dict.fromkeys(UNITS, 10**13)],
    "OnDemandThroughput": [{"MaxReadRequestUnits": 5}, {"MaxWriteRequestUnits": 0}],
    "WarmThroughput": [{"ReadUnitsPerSecond": 1, "WriteUnitsPerSecond": 1}],
    "StreamSpecification": [
        {"StreamEnabled": False},
        {"StreamEnabled": True},
        {"StreamViewType": "NEW_IMAGE"},
        {"StreamEnabled": False, "StreamViewType": "NEW_IMAGE"},
        {"StreamEnabled": True, "StreamViewType": "ALL"},
    ],
    "SSESpecification": [
        {"Enabled": False, "SSEType": "KMS"},
        {"Enabled": True, "SSEType": "AES256"},
        {"Enabled": True, "KMSMasterKeyId": "alias/own"},
        {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": ""},
    ],
    "TableClass": ["STANDARD", "standard"],
    "DeletionProtectionEnabled": [False],
    "Tags": [
        [{"Key": key, "Value": value} for key, value in pairs]
        for pairs in ([], [("a", "1"), ("a", "2")], [("aws:a", "")], [("a", "#")], [(each, "") for each in MANY])
    ],
    LOCAL: [
        [],
        *([index("local", each)] for each in ("id kind", "id", "owner kind", "R:kind H:id", "R:kind", "id at")),
        [index("local", "id kind", including(MANY[:30]))],
        [index("owners", "id kind", {"ProjectionType": "KEYS_ONLY"})],
        [index(f"local{number}", "id kind") for number in range(6)],
    ],
    GLOBAL: [[], [index(f"wide{number}", "owner", including(MANY[:20])) for number in range(6)]],
}
INDEX_VARIANTS = {
    "KeySchema": [
        keys(each) for each in ("owner kind", "R:kind H:owner", "owner owner", "H:owner H:kind", "R:owner", "X:owner")
    ],
    "Projection": [
        {},
        {"ProjectionType": "INCLUDE"},
        {"ProjectionType": "keys_only"},
        {"NonKeyAttributes": ["a1"]},
        {"ProjectionType": "ALL", "NonKeyAttributes": ["a1"]},
        {"ProjectionType": "KEYS_ONLY", "NonKeyAttributes": []},
        *map(including, ([], ["a1", "a1"], ["id", "a1"], MANY[:20], MANY[:21], MANY)),
    ],
    "ProvisionedThroughput": [None, UNITS, dict.fromkeys(UNITS, 0)],
    "OnDemandThroughput": [{"MaxReadRequestUnits": 5}, {"MaxReadRequestUnits": -1}],
}
UPDATE_VARIANTS = {
    "AttributeDefinitions": [None, [], [{"AttributeName": "owner", "AttributeType": "S"}] * 2],
    "StreamSpecification": [{"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}],
    "BillingMode": ["PAY_PER_REQUEST"],
    "DeletionProtectionEnabled": [False],
}


def varied(draw, members, variants):
    chosen = draw.sample(sorted(variants), draw.choice((0, 1, 1, 2)))
    changed = members | {name: draw.choice(variants[name]) for name in chosen}
    return copy.deepcopy({name: value for name, value in changed.items() if value is not None})


def definitions(draw, *keyed):
    names = dict.fromkeys(key["AttributeName"] for each in keyed for key in each["KeySchema"])
    kinds = {name: draw.choice(("S", "S", "S", "RANGE", "String")) if name == "owner" else "S" for name in names}
    return [{"AttributeName": name, "AttributeType": kind} for name, kind in kinds.items()]


def generated(draw):
    """Return a CreateTable, and for one table in four the UpdateTables that add its global indexes instead."""
    capacity = draw.choice(({}, {"ProvisionedThroughput": UNITS}))
    table = {"TableName": "pets", "KeySchema": keys("id at"), **(capacity or {"BillingMode": "PAY_PER_REQUEST"})}
    names = ("owners", "others")[: draw.choice((1, 1, 2))]
    indexes = [varied(draw, index(name, "owner") | capacity, INDEX_VARIANTS) for name in names]
    if draw.random() < 0.25:
        update = {"TableName": "pets", "AttributeDefinitions": definitions(draw, *indexes)}
        update["GlobalSecondaryIndexUpdates"] = [{"Create": each} for each in indexes]
        updates = [varied(draw, update, UPDATE_VARIANTS)]
        if draw.random() < 0.3:  # one after the other, without a wait
            updates = [update | {"GlobalSecondaryIndexUpdates": [{"Create": each}]} for each in indexes]
        return table | {"AttributeDefinitions": definitions(draw, table)}, *updates
    table = varied(draw, table | {GLOBAL: indexes}, TABLE_VARIANTS)
    return [table | {"AttributeDefinitions": definitions(draw, table, *table[GLOBAL], *table.get(LOCAL, ()))}]


def outcome(client, create, *updates):
    """Return "refused", or what a scan of each index gives for one item. An index that fails is left out."""
    try:
        client.create_table(**create)
        for update in updates:
            client.update_table(**update)
    except (ClientError, LookupError) as error:  # moto raises the second kind through the client
        return "refused", str(error)
    scans = {}
    try:
        client.put_item(TableName="pets", Item=ITEM)
    except ClientError, LookupError:
        return "accepted", scans
    table = client.describe_table(TableName="pets")["Table"]
    while any(each["IndexStatus"] != "ACTIVE" for each in table.get(GLOBAL, ())):
        table = client.describe_table(TableName="pets")["Table"]
    for each in itertools.chain(table.get(GLOBAL, ()), table.get(LOCAL, ())):
        if any(key["KeyType"] == "HASH" for key in each["KeySchema"]):
            items = client.scan(TableName="pets", IndexName=each["IndexName"])["Items"]
            scans[each["IndexName"]] = [sorted(item) for item in items]
    return "accepted", scans | {"stream": "LatestStreamArn" in table}


def main(count, seed):
    server = trizone.suite.install(lenient=True)
    run = SuiteRun.current
    draw = random.Random(seed)
    totals = Counter()
    with mock_aws():
        client = boto3.client("dynamodb", config=Config(parameter_validation=False, retries={"max_attempts": 0}))
        for _ in range(count):
            requests = generated(draw)
            run.leave_to_mock(True)
            expected, scans = outcome(client, *requests)
            for name in client.list_tables()["TableNames"]:
                client.delete_table(TableName=name)
            run.leave_to_mock(False)
            got, own_scans = outcome(client, *requests)
            server.reset()
            is_same = got == expected and (got == "refused" or all(own_scans.get(n) == scans[n] for n in scans))
            totals[got if is_same else "different"] += 1
            if not is_same:
                print(f"seed {seed}: {requests}\n  moto: {expected} {scans}\n  Trizone: {got} {own_scans}")
    print(*(f"{totals[name]} {name}" for name in ("accepted", "refused", "different")), sep=", ", flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
