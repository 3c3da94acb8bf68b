"""Defines parsed PartiQL statements, which use the same expression trees as operations such as UpdateItem.

The trees refer to each value by its *slot*, an index into a list that is built for each request.
Slots are filled by the statement's own literals and by the request's parameters, see `values.py`.
"""

from typing import Literal

import msgspec

from trizone.dynamo.expressions import tree


class TableReference(msgspec.Struct, frozen=True):
    """The `"table"."index"` that a statement names. The index is "" for the table itself."""

    table: str
    index: str = ""


class OrderKey(msgspec.Struct, frozen=True):
    """One key of ORDER BY."""

    attribute: str
    descending: bool = False


class Select(msgspec.Struct, frozen=True):
    """A SELECT. `projection` is None for `*`, and `names` are what its paths are called in the response."""

    source: TableReference
    projection: tree.Projection | None = None
    names: tuple[str, ...] = ()
    where: tree.Condition | None = None
    order: tuple[OrderKey, ...] = ()
    projection_fault: str = ""
    """Why the projection is refused. DynamoDB reports it after it has looked at the table."""


class Insert(msgspec.Struct, frozen=True):
    """An INSERT of the map in the slot `item`."""

    source: TableReference
    item: int


type Returning = Literal["ALL_OLD", "ALL_NEW", "UPDATED_OLD", "UPDATED_NEW"]


class Update(msgspec.Struct, frozen=True):
    """An update of the one item whose key `where` names."""

    source: TableReference
    update: tree.Update
    where: tree.Condition | None = None
    returning: Returning | None = None


class Delete(msgspec.Struct, frozen=True):
    """A delete of the one item whose key `where` names."""

    source: TableReference
    where: tree.Condition | None = None
    returning: Returning | None = None


class Exists(msgspec.Struct, frozen=True):
    """`EXISTS(SELECT …)`: a condition check, for transactions only."""

    select: Select


type Statement = Select | Insert | Update | Delete | Exists


def is_read(statement: Statement) -> bool:
    """Return whether the statement is a SELECT."""
    return isinstance(statement, Select)


def source_of(statement: Statement) -> TableReference:
    """Return the table and index that a statement names."""
    return statement.select.source if isinstance(statement, Exists) else statement.source
