"""What the requests for items by key share, so that their keys can travel in groups (`router/grouped_gets.py`). Pure.

A *form* is a request without its keys. Clients repeat a few forms, so the operation's own planner checks each of them
only once. A form words no error: a request that it does not accept, valid or not, is left to the operation.
"""

from collections.abc import Sequence
from typing import Any, Protocol

import msgspec

from trizone.dynamo.keys import row_key, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item
from trizone.router.core.context import RequestContext


class KeySource(msgspec.Struct, frozen=True, eq=False):
    """How a form reads one table. `projection` is encoded, and empty for whole items."""

    table: Table
    consistent: bool
    projection: bytes

    def row_of(self, sent_key: object) -> bytes:
        """Return the row key for a key as the client has sent it. Raises ApiError."""
        table, key = self.table, canonical_item(sent_key)
        validate_key(table, key)
        return row_key(table.keys, table.attribute_types, key)


type WantedRow = tuple[KeySource, bytes]
"""A row key, and how to read it."""
type FoundItem = tuple[bytes, int]
"""An item's projected JSON and its whole size. A missing item has neither."""


class Form(Protocol):
    """A valid form of one operation. Malformed JSON may raise any exception in these methods."""

    sources: Sequence[KeySource]

    def __init__(self, body: dict[str, Any], context: RequestContext) -> None:
        """Make the form of a request that has its operation's shape. Raises ApiError as the planner does."""

    @staticmethod
    def text_of(body: dict[str, Any]) -> bytes:
        """Return a text that is equal for two requests only if nothing but their keys differs."""

    def rows_of(self, body: dict[str, Any]) -> Sequence[WantedRow]:
        """Return the rows that a request of this form asks for, or none if the operation must see its keys."""

    def response(self, rows: Sequence[WantedRow], items: Sequence[FoundItem], /) -> bytes:
        """Return the response's body for the item of each row, or b"" if the operation must build it."""
