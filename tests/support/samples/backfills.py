"""Items and a transform for the tests of `trizone table backfill`."""

import os
import signal
import sys
from pathlib import Path

from tests.support.endpoint import new_table, random_name

CENTS = """
def convert(item):
    if item.get("version") == 2:
        return None
    return item | {"price": item["price"] * 100, "version": 2}
"""


def priced_table(client, count, **members):
    """Its name. The item with the id N has the price N + 1."""
    client.create_table(**new_table(name := random_name(), "id:N", **members))
    client.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 0.05, "MaxAttempts": 400})
    items = [{"id": {"N": str(each)}, "price": {"N": str(each + 1)}} for each in range(count)]
    for start in range(0, count, 25):
        batch = {name: [{"PutRequest": {"Item": item}} for item in items[start : start + 25]]}
        assert not client.batch_write_item(RequestItems=batch).get("UnprocessedItems")
    return name


def numbers_in(client, table, attribute="price"):
    """The attribute of each item, by id; 0 if it is absent."""
    pages = client.get_paginator("scan").paginate(TableName=table, ConsistentRead=True)
    return {int(item["id"]["N"]): int(item.get(attribute, {"N": 0})["N"]) for page in pages for item in page["Items"]}


def in_cents(count):
    """The prices after `CENTS`."""
    return {each: 100 * (each + 1) for each in range(count)}


def key(number):
    return {"id": {"N": str(number)}}


def put(client, table, number, **numbers):
    client.put_item(TableName=table, Item=key(number) | {name: {"N": str(each)} for name, each in numbers.items()})


def files():
    return sorted(path.name.partition(".")[2] for path in Path().glob("*.backfill*"))


def surroundings(monkeypatch, tmp_path):
    """The body of a fixture for running the command in this process, in a folder with cents.py."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.chdir(tmp_path)
    Path("cents.py").write_text(CENTS)
    handler = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, handler)
