"""Defines, fills and describes vector indexes through boto3."""

import uuid

from tests.support.waiting import eventually

TENANT = {"AttributeName": "tenant", "SearchSchemaElementType": "HASH"}


def defined(*names):
    return [{"AttributeName": name, "AttributeType": "S"} for name in names]


def index(name="near", dimensions=2, **members):
    return {
        "IndexName": name,
        "VectorAttribute": {"AttributeName": "v"},
        "Dimensions": dimensions,
        "DistanceFunction": "EUCLIDEAN",
        "Projection": {"ProjectionType": "ALL"},
        **members,
    }


def table_request(*indexes):
    searched = {each["AttributeName"] for one in indexes for each in one.get("SearchSchema", ())}
    return {
        "TableName": uuid.uuid4().hex,
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
        "AttributeDefinitions": defined("pk", *searched),
        "BillingMode": "PAY_PER_REQUEST",
        **({"VectorIndexes": list(indexes)} if indexes else {}),
    }


def new_table(client, *indexes):
    return client.create_table(**table_request(*indexes))["TableDescription"]["TableName"]


def item(key, *numbers, **texts):
    vector = {"v": {"L": [{"N": str(each)} for each in numbers]}} if numbers else {}
    return {name: {"S": text} for name, text in {"pk": key, **texts}.items()} | vector


def described(client, table):
    """The vector indexes by name."""
    return {
        each["IndexName"]: each for each in client.describe_table(TableName=table)["Table"].get("VectorIndexes", ())
    }


def await_counts(client, table, **counts):
    """Wait until the table is ACTIVE with exactly these vector indexes, each ACTIVE with so many entries."""
    wanted = {name: ("ACTIVE", count) for name, count in counts.items()}

    def holds():
        found = {name: (each["IndexStatus"], each["ItemCount"]) for name, each in described(client, table).items()}
        return found == wanted and client.describe_table(TableName=table)["Table"]["TableStatus"] == "ACTIVE"

    eventually(holds)


def nearest(client, table, name="near", **members):
    """The keys of the items, nearest to the origin first."""
    size = described(client, table)[name]["Dimensions"]
    found = client.search_vectors(TableName=table, IndexName=name, SearchVector=[{"N": "0"}] * size, TopK=9, **members)
    return [each["Item"]["pk"]["S"] for each in found["SearchResults"]]
