"""Programs that send batches."""

import asyncio
import logging

from shop import client, key, resource, table, typed


def puts(names):
    return {"shop": [{"PutRequest": {"Item": typed(name)}} for name in names]}


def write_and_forget(names):
    client.batch_write_item(RequestItems=puts(names))  # finds unprocessed


def write_and_log(names):
    reply = client.batch_write_item(RequestItems=puts(names))  # finds unprocessed
    if reply["UnprocessedItems"]:
        logging.warning("some items were not written")
    return len(names)


def write_twice(names):
    left = puts(names)
    for _ in range(2):
        if left:
            left = client.batch_write_item(RequestItems=left)["UnprocessedItems"]  # finds unprocessed


def write_from_a_thread(names):
    async def write():
        await asyncio.to_thread(client.batch_write_item, RequestItems=puts(names))  # finds unprocessed

    asyncio.run(write())


def write_until_done(names):
    left = puts(names)
    while left:
        left = client.batch_write_item(RequestItems=left)["UnprocessedItems"]


def write_with_the_writer(names):
    with table.batch_writer() as writer:
        for name in names:
            writer.put_item(Item=key(name))


def write_or_raise(names):
    if client.batch_write_item(RequestItems=puts(names))["UnprocessedItems"]:
        raise RuntimeError("try again")


def write_and_return_the_rest(names):
    return client.batch_write_item(RequestItems=puts(names))["UnprocessedItems"].get("shop", [])


def write_and_return_a_report(names):
    rest = client.batch_write_item(RequestItems=puts(names))["UnprocessedItems"]
    return {"report": {"batches": [{"rest": rest}]}}


class Outbox:
    def __init__(self):
        self.table, self.pending = table, []

    def flush(self, names):
        self.pending += client.batch_write_item(RequestItems=puts(names))["UnprocessedItems"].get("shop", [])

    def flush_and_log(self, names):
        reply = client.batch_write_item(RequestItems=puts(names))  # finds unprocessed
        logging.warning("left: %s", reply["UnprocessedItems"])


def write_the_rest_singly(names):
    for each in client.batch_write_item(RequestItems=puts(names))["UnprocessedItems"].get("shop", []):
        client.put_item(TableName="shop", Item=each["PutRequest"]["Item"])


def read_once(names):
    reply = resource.batch_get_item(RequestItems={"shop": {"Keys": list(map(key, names))}})  # finds unprocessed
    found = {item["sk"]: item for item in reply["Responses"]["shop"]}
    return [found[name]["sk"] for name in names]


def read_until_done(names):
    left, found = {"shop": {"Keys": list(map(key, names))}}, []
    while left:
        reply = resource.batch_get_item(RequestItems=left)
        left, found = reply["UnprocessedKeys"], found + reply["Responses"]["shop"]
    return sorted(item["sk"] for item in found)


WRITERS = [value for name, value in globals().items() if name.startswith("write_")]
READERS = [read_once, read_until_done]
