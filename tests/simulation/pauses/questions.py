"""Requests whose answers assert the current state. Each returns whether it has seen that state.

Before a pause, the item that has a question's name holds the credit `OLD`. During the pause it gets `NEW`.
"""

from tests.simulation.pauses.world import NEW, TABLE, credit_of, item, key

IS_NEW = {"ConditionExpression": "credit = :new", "ExpressionAttributeValues": {":new": {"N": str(NEW)}}}
OF_ADA = {
    "KeyConditionExpression": "#o = :ada",
    "ExpressionAttributeNames": {"#o": "owner"},
    "ExpressionAttributeValues": {":ada": {"S": "ada"}},
}
CONSISTENT = {"TableName": TABLE, "ConsistentRead": True}


def _has_new(items, name):
    return [credit_of(each) for each in items if each["name"]["S"] == name] == [NEW]


async def get(client, name):
    return await client.credit(name) == NEW


async def batch_get(client, name):
    wanted = {TABLE: {"Keys": [key(name), key("nothing")], "ConsistentRead": True}}
    while True:
        reply = await client.call("BatchGetItem", RequestItems=wanted)
        if found := reply["Responses"].get(TABLE):
            return _has_new(found, name)


async def query(client, name):
    return _has_new((await client.call("Query", **CONSISTENT, **OF_ADA))["Items"], name)


async def local_index(client, name):
    return _has_new((await client.call("Query", IndexName="by_credit", **CONSISTENT, **OF_ADA))["Items"], name)


async def scan(client, name):
    return _has_new((await client.call("Scan", **CONSISTENT))["Items"], name)


async def statement(client, name):
    text = f"""SELECT * FROM {TABLE} WHERE "owner" = 'ada' AND "name" = '{name}'"""
    return _has_new((await client.call("ExecuteStatement", Statement=text, ConsistentRead=True))["Items"], name)


async def transactional_get(client, name):
    gets = [{"Get": {"TableName": TABLE, "Key": key(each)}} for each in (name, "nothing")]
    return credit_of((await client.call("TransactGetItems", TransactItems=gets))["Responses"][0]["Item"]) == NEW


async def failed_condition(client, name):
    return not (await client.reply("PutItem", TableName=TABLE, Item=item(name, NEW + 1), **IS_NEW)).error


async def failed_update(client, name):
    """The path exists only in the new item."""
    change = {"UpdateExpression": "SET spare = :zero - later", "ExpressionAttributeValues": {":zero": {"N": "0"}}}
    return not (await client.reply("UpdateItem", TableName=TABLE, Key=key(name), **change)).error


async def delete_of_nothing(client, name):
    """The item is created during the pause."""
    reply = await client.call("DeleteItem", TableName=TABLE, Key=key(f"later {name}"), ReturnValues="ALL_OLD")
    return credit_of(reply.get("Attributes")) == NEW


async def write_without_change(client, name):
    """The old item has no such attribute."""
    change = {"UpdateExpression": "REMOVE later", "ReturnValues": "ALL_NEW"}
    return credit_of((await client.call("UpdateItem", TableName=TABLE, Key=key(name), **change))["Attributes"]) == NEW


async def cancelled_transaction(client, name):
    check = {"ConditionCheck": {"TableName": TABLE, "Key": key(name), **IS_NEW}}
    put = {"Put": {"TableName": TABLE, "Item": item(f"receipt of {name}", 0)}}
    return not (await client.reply("TransactWriteItems", TransactItems=[check, put])).error


READS = (get, batch_get, query, local_index, scan, statement, transactional_get)
WRITES = (failed_condition, failed_update, delete_of_nothing, write_without_change, cancelled_transaction)
