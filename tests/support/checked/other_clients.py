"""Programs with aioboto3 and PynamoDB."""

import asyncio

import aioboto3
from boto3.dynamodb.conditions import Key
from pynamodb.attributes import NumberAttribute, UnicodeAttribute
from pynamodb.exceptions import TransactWriteError
from pynamodb.models import Model
from pynamodb.transactions import TransactWrite

from shop import key

ALL = {"KeyConditionExpression": Key("pk").eq("p")}


class Row(Model):
    class Meta:
        table_name, region = "shop", "us-east-1"

    pk, sk, n = UnicodeAttribute(hash_key=True), UnicodeAttribute(range_key=True), NumberAttribute(default=0)


def run(program, *arguments):
    async def with_table():
        async with aioboto3.Session().resource("dynamodb", "us-east-1") as resource:
            return await program(await resource.Table("shop"), *arguments)

    return asyncio.run(with_table())


async def write_once(table, names):
    puts = [{"PutRequest": {"Item": key(name)}} for name in names]
    await table.meta.client.batch_write_item(RequestItems={"shop": puts})  # finds unprocessed


async def write_with_the_writer(table, names):
    async with table.batch_writer() as writer:
        for name in names:
            await writer.put_item(Item=key(name))


async def list_one_page(table):
    (page,) = await asyncio.gather(table.query(**ALL))  # finds short-page
    return [item["sk"] for item in page["Items"]]


async def list_all(table):
    pages = table.meta.client.get_paginator("query").paginate(TableName="shop", **ALL)
    return [item["sk"] async for page in pages for item in page["Items"]]


async def page_and_token(table):
    page = await table.query(**ALL)
    return [item["sk"] for item in page["Items"]], page.get("LastEvaluatedKey")


async def count(table):
    values = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": 1}}
    await table.update_item(Key=key("a"), **values)  # finds lost-reply


async def save_and_get(table, n):
    await table.put_item(Item=key("a") | {"n": n})
    return (await table.get_item(Key=key("a")))["Item"]["n"]  # finds stale-read


async def count_blindly(table):
    item = (await table.get_item(Key=key("a"), ConsistentRead=True))["Item"]
    await table.put_item(Item=item | {"n": item["n"] + 1})  # finds race


async def count_under_a_lock(table, lock):
    async with lock:
        item = (await table.get_item(Key=key("a"), ConsistentRead=True))["Item"]
        await table.put_item(Item=item | {"n": item["n"] + 1})


def model_count_blindly():
    row = Row.get("p", "a", consistent_read=True)
    row.n += 1
    row.save()  # finds race


def model_count():
    Row("p", "a").update([Row.n.add(1)])  # finds lost-reply


def model_count_and_swallow():
    try:
        with TransactWrite(connection=Row._get_connection().connection) as transaction:  # finds conflict
            transaction.update(Row("p", "a"), [Row.n.add(1)])
    except TransactWriteError:
        pass


def model_list():
    return [row.sk for row in Row.query("p")]


def model_write(names):
    with Row.batch_write() as batch:
        for name in names:
            batch.save(Row("p", name))
