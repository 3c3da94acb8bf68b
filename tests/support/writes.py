"""One request for each way to write items outside a transaction."""


def _items(name, value):
    return [{"id": {"S": f"{name}-{number}"}, "value": {"S": value}} for number in range(6)]


def _update(table, name, value):
    return {
        "TableName": table,
        "Key": {"id": {"S": name}},
        "AttributeUpdates": {"value": {"Action": "PUT", "Value": {"S": value}}},
    }


def _insert(table, name, value):
    return {"Statement": f"INSERT INTO \"{table}\" VALUE {{'id': '{name}', 'value': '{value}'}}"}


ITEM_WRITES = {
    "PutItem": lambda table, name, value: {"TableName": table, "Item": _items(name, value)[0]},
    "UpdateItem": _update,
    "BatchWriteItem": lambda table, name, value: {
        "RequestItems": {table: [{"PutRequest": {"Item": item}} for item in _items(name, value)]}
    },
    "ExecuteStatement": _insert,
    "BatchExecuteStatement": lambda table, name, value: {
        "Statements": [_insert(table, f"{name}-{number}", value) for number in range(2)]
    },
}
"""By operation, a function that returns its body. It creates items with this `value`, whose `id` begins with `name`."""
