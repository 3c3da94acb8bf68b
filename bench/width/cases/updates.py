"""Updates: small changes to large items, and expressions with many clauses."""

from collections.abc import Callable
from functools import partial
from typing import Any

from bench.width.cases.items import KEYS
from bench.width.shapes import Item, Shape, Shapes, Value, key, number, text
from bench.width.trial import Case, Trial

GROWING_MAX = 200
"""The most requests that add to the `KEYS` collections, which then keep about their size."""


def _send(trial: Trial, content: Item, members_of: Callable[[int], dict[str, Any]], **options: Any) -> None:
    table = trial.cluster.shared_table(key(position) | content for position in range(KEYS))
    trial.send(
        "UpdateItem", lambda serial: {"TableName": table, "Key": key(serial % KEYS)} | members_of(serial), **options
    )


def _with_value(expression: str, value: Value) -> dict[str, Any]:
    return {"UpdateExpression": expression, "ExpressionAttributeValues": {":value": value}}


def _change(trial: Trial, shape: Shape, expression: str = "ADD hits :value", **members: Any) -> None:
    """Apply an expression whose `:value` is a new number each time."""
    content = shape(trial.shapes, trial.size)
    _send(trial, content, lambda serial: _with_value(expression, number(serial + 1)) | members)


def append(trial: Trial) -> None:
    """Append one map to a list of maps."""
    members = _with_value("SET content = list_append(content, :value)", trial.shapes.maps(1)["content"])
    _send(trial, trial.shapes.maps(trial.size), lambda _: members, at_most=GROWING_MAX)


def add_member(trial: Trial, shape: Shape) -> None:
    """Add one member to a set."""
    content = shape(trial.shapes, trial.size)
    (kind,) = content["content"]

    def members_of(_: int) -> dict[str, Any]:
        return _with_value("ADD content :value", {kind: [str(trial.shapes.dice.randrange(10**9))]})

    _send(trial, content, members_of, at_most=GROWING_MAX)


def _record(trial: Trial) -> None:
    members = {
        "UpdateExpression": "SET email = :text, amount = amount + :one, address.city = :text",
        "ConditionExpression": "attribute_exists(pk)",
        "ReturnValues": "ALL_NEW",
    }
    _send(
        trial,
        trial.shapes.record() | trial.shapes.attributes(trial.size),
        lambda serial: members | {"ExpressionAttributeValues": {":text": text(serial), ":one": number(1)}},
    )


def _clauses(trial: Trial, *, is_new_text: bool = False) -> None:
    """Set `size` attributes, as a mapper does. Some mappers number their placeholders anew for each request."""
    names = {f"#a{position}": f"{trial.shapes.word()}{position}" for position in range(trial.size)}
    prefix = trial.cluster.new_name()

    def members_of(serial: int) -> dict[str, Any]:
        suffix = f"{prefix}_{serial}" if is_new_text else ""
        values = {f":{position}{suffix}": number(serial + position) for position in range(trial.size)}
        expression = "SET " + ", ".join(f"{name} = {value}" for name, value in zip(names, values, strict=True))
        return {"UpdateExpression": expression, "ExpressionAttributeNames": names, "ExpressionAttributeValues": values}

    _send(trial, trial.shapes.record(), members_of)


def _legacy(trial: Trial) -> None:
    updates = {name: {"Action": "PUT", "Value": value} for name, value in trial.shapes.attributes(trial.size).items()}
    members = {"AttributeUpdates": updates | {"amount": {"Action": "ADD", "Value": number(1)}}}
    _send(trial, trial.shapes.record(), lambda _: members)


_beside_maps = partial(_change, shape=Shapes.maps)
CASES = [
    Case("update-record", _record, 10),
    Case("update-beside-attributes", partial(_change, shape=Shapes.attributes), 100),
    Case("update-beside-text", partial(_change, shape=Shapes.ascii_text), 38_000),
    Case("update-beside-maps", _beside_maps, 200),
    Case("update-return-all", partial(_beside_maps, ReturnValues="ALL_NEW"), 200),
    Case("update-return-updated", partial(_beside_maps, ReturnValues="UPDATED_NEW"), 200),
    Case("update-condition-size", partial(_beside_maps, ConditionExpression="size(content) <> size(pk)"), 200),
    Case("update-element", partial(_change, shape=Shapes.maps, expression="SET content[1].ok = :value"), 200),
    Case("update-map-entry", partial(_change, shape=Shapes.entries, expression="SET content.entry = :value"), 500),
    Case("update-append", append, 200),
    Case("update-add-string", partial(add_member, shape=Shapes.string_set), 1_000),
    Case("update-add-number", partial(add_member, shape=Shapes.number_set), 1_000),
    Case("update-clauses", _clauses, 10),
    Case("update-new-text", partial(_clauses, is_new_text=True), 10),
    Case("update-legacy", _legacy, 10),
]
