"""Runs statements, and fills a table for them."""

from typing import Any

from tests.support.endpoint import Client, Item, key, n, random_name

NOT_WELL_FORMED = "Statement wasn't well formed, can't be processed: "
NO_KEY = "Where clause does not contain a mandatory equality on all key attributes"


def run(client: Client, statement: str, *parameters: Item, **members: Any) -> Any:
    """ExecuteStatement's answer."""
    if parameters:
        members["Parameters"] = list(parameters)
    return client.execute_statement(Statement=statement, **members)


def items(client: Client, statement: str, *parameters: Item, **members: Any) -> Any:
    return run(client, statement, *parameters, ConsistentRead=True, **members)["Items"]


def stored(client: Client, table: str, **key_: str) -> Any:
    return client.get_item(TableName=table, Key=key(**key_), ConsistentRead=True).get("Item")


def filled(client: Client, table: str, count: int = 5) -> str:
    """A partition of `strings` with sort keys "0", "1" and so on; its partition key."""
    p = random_name()
    for i in range(count):
        client.put_item(TableName=table, Item={**key(p=p, c=str(i)), "n": n(i), "m": {"M": {"x": {"L": [n(i)]}}}})
    return p
