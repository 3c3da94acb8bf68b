"""Requests for a table with the key `id`, and for global indexes by the attribute `group`."""


def _strings(*names):
    return [{"AttributeName": name, "AttributeType": "S"} for name in names]


def _index(name):
    keys = [{"AttributeName": "group", "KeyType": "HASH"}]
    return {"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}


def index_request(table, name):
    updates = [{"Create": _index(name)}]
    return {"TableName": table, "AttributeDefinitions": _strings("group"), "GlobalSecondaryIndexUpdates": updates}


def table_request(name, *, indexed=False):
    table = {"TableName": name, "BillingMode": "PAY_PER_REQUEST", "AttributeDefinitions": _strings("id")}
    table["KeySchema"] = [{"AttributeName": "id", "KeyType": "HASH"}]
    if indexed:
        table |= {"AttributeDefinitions": _strings("id", "group"), "GlobalSecondaryIndexes": [_index("groups")]}
    return table
