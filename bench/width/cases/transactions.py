"""Transactions on ordinary records. No two share an item, so none conflicts."""

import uuid
from collections.abc import Callable
from functools import partial
from typing import Any

from bench.width.shapes import Item, key, number
from bench.width.trial import Case, Trial

RECORDS = 1_000

type Member = dict[str, Any]
type MemberOf = Callable[[str, int], Member]
"""Makes the member of a request for the record at a position of a table."""


def send_groups(
    trial: Trial,
    operation: str,
    member_of: MemberOf,
    body_of: Callable[[list[Member]], dict[str, Any]],
    key_of: Callable[[int], Item] = key,
) -> None:
    """Measure requests of `size` members, until each of the table's records has been in one."""
    size = trial.size or 1
    table = trial.cluster.shared_table(key_of(position) | trial.shapes.record() for position in range(RECORDS))
    trial.send(
        operation,
        lambda serial: body_of([member_of(table, serial * size + offset) for offset in range(size)]),
        at_most=RECORDS // size,
    )


def _with_token(actions: list[Member]) -> dict[str, Any]:
    """SDKs add a token unless the application gives one."""
    return {"TransactItems": actions, "ClientRequestToken": str(uuid.uuid4())}


def _without_token(actions: list[Member]) -> dict[str, Any]:
    return {"TransactItems": actions}


def put(
    trial: Trial, body_of: Callable[[list[Member]], dict[str, Any]] = _with_token, key_of: Callable[[int], Item] = key
) -> None:
    """Replace `size` records in each transaction."""
    record = trial.shapes.record()

    def action(table: str, position: int) -> Member:
        return {"Put": {"TableName": table, "Item": key_of(position) | record}}

    send_groups(trial, "TransactWriteItems", action, body_of, key_of)


def _update(trial: Trial) -> None:
    members = {
        "UpdateExpression": "ADD amount :one",
        "ConditionExpression": "attribute_exists(pk)",
        "ExpressionAttributeValues": {":one": number(1)},
    }

    def action(table: str, position: int) -> Member:
        return {"Update": {"TableName": table, "Key": key(position)} | members}

    send_groups(trial, "TransactWriteItems", action, _with_token)


def get(trial: Trial) -> None:
    """Read `size` records in each transaction."""
    table = trial.cluster.shared_table(key(position) | trial.shapes.record() for position in range(trial.size))
    actions = [{"Get": {"TableName": table, "Key": key(position)}} for position in range(trial.size)]
    trial.send("TransactGetItems", lambda _: {"TransactItems": actions})


CASES = [
    Case("transact-put", put, 2),
    Case("transact-put-no-token", partial(put, body_of=_without_token), 2),
    Case("transact-put-one-partition", partial(put, key_of=partial(key, "together")), 2),
    Case("transact-update", _update, 2),
    Case("transact-get", get, 2, "get"),
]
