"""A table with indexes and values of every type, and what a copy of it must preserve."""

EVERY_TYPE = {
    "text": {"S": "grüß 😀"},
    "empty": {"S": ""},
    "number": {"N": "-12345678901234567890.123456789"},
    "bytes": {"B": bytes(range(256))},
    "yes": {"BOOL": True},
    "nothing": {"NULL": True},
    "texts": {"SS": ["a", "b"]},
    "numbers": {"NS": ["1", "2.5"]},
    "blobs": {"BS": [b"\0", b"\xff"]},
    "nested": {"M": {"list": {"L": [{"N": "1"}, {"M": {}}, {"L": []}, {"B": b"\xfe"}]}}},
}


def _keys(*names):
    return [{"AttributeName": name, "KeyType": role} for name, role in zip(names, ("HASH", "RANGE"), strict=False)]


def fill(client, name, items, **options):
    units = {"ProvisionedThroughput": {"ReadCapacityUnits": 700, "WriteCapacityUnits": 900}}
    types = {"pk": "B", "sk": "N", "text": "S"}
    included = {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["yes"]}
    client.create_table(
        TableName=name,
        KeySchema=_keys("pk", "sk"),
        AttributeDefinitions=[{"AttributeName": key, "AttributeType": kind} for key, kind in types.items()],
        LocalSecondaryIndexes=[
            {"IndexName": "local", "KeySchema": _keys("pk", "text"), "Projection": {"ProjectionType": "KEYS_ONLY"}}
        ],
        GlobalSecondaryIndexes=[{"IndexName": "global", "KeySchema": _keys("text"), "Projection": included, **units}],
        **units,
        **options,
    )
    client.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 1})
    rows = [{"pk": {"B": b"\xff%d" % (each % 7)}, "sk": {"N": str(each)}, **EVERY_TYPE} for each in range(items)]
    for at in range(0, items, 25):
        client.batch_write_item(RequestItems={name: [{"PutRequest": {"Item": row}} for row in rows[at : at + 25]]})


def items_of(client, name):
    pages = client.get_paginator("scan").paginate(TableName=name, ConsistentRead=True)
    return sorted((item for page in pages for item in page["Items"]), key=lambda item: int(item["sk"]["N"]))


def schema_in(client, name):
    table = client.describe_table(TableName=name)["Table"]
    tags = client.get_paginator("list_tags_of_resource").paginate(ResourceArn=table["TableArn"])
    parts = [table, *table["LocalSecondaryIndexes"], *table["GlobalSecondaryIndexes"]]
    return (
        [[part.get(member) for member in ("IndexName", "KeySchema", "Projection")] for part in parts],
        [[part["ProvisionedThroughput"][f"{use}CapacityUnits"] for use in ("Read", "Write")] for part in parts[::2]],
        sorted(table["AttributeDefinitions"], key=str),
        table.get("StreamSpecification"),
        client.describe_time_to_live(TableName=name)["TimeToLiveDescription"].get("AttributeName"),
        sorted((tag for page in tags for tag in page["Tags"]), key=str),
    )
