"""Defines the requests that the DAX cache sends to a router besides DynamoDB's API, and their permissions. Pure.

The cache (`trizone.cache`) is a separate process that serves DAX clients. It signs its requests as a user of its own.
Each request is a PUT of one of these structs as JSON, to `PATH` followed by the name of its class.
"""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

PATH: Final = "/trizone/cache/"
SERVE_ACTION: Final = "trizone:ServeCache"
"""What the cache's own user needs for these routes, on the resource "*"."""
DAX_ACTIONS: Final = (
    *("dax:GetItem", "dax:BatchGetItem", "dax:Query", "dax:Scan", "dax:ConditionCheckItem"),
    *("dax:PutItem", "dax:UpdateItem", "dax:DeleteItem", "dax:BatchWriteItem"),
)
"""The actions on items in AWS's service authorization reference for DAX."""
CONTROL_ACTION: Final = "trizone:ControlCache"
"""No policy allows it: only admins flush a cache, advance its clock or read its statistics."""
BUILT_IN_KEY: Final = "TRIZONECACHE00000000"
"""The access key whose secret is a router's `cache_secret_access_key`."""
SIGNING_NAME, SIGNED_HOST = "dax", "dax.amazonaws.com"

type ListId = Annotated[int, Meta(ge=0, lt=2**53)]


class StoreList(msgspec.Struct):
    """A request to store a list of attribute names that DAX clients know by its `id`. The answer is null."""

    id: ListId
    names: list[str]


class LoadList(msgspec.Struct):
    """A request for a list that `StoreList` has stored. The answer is the names, or null for an unknown id."""

    id: ListId


class DescribeKeys(msgspec.Struct):
    """A request for only a table's name, id and keys, in DescribeTable's form. It needs no storage node."""

    table: str


class Authorize(msgspec.Struct):
    """May the sender of this signature, at `address`, do `action` on the DAX cluster `name`? See `AccessDecision`."""

    name: str
    action: str
    address: str
    secure: bool
    access_key: str = ""
    signature: str = ""
    string_to_sign: bytes = b""
    token: str = ""
    enclosing: str = ""
    """The transaction that the action is part of."""


class DescribeAuth(msgspec.Struct):
    """A request for the router's authentication mode. The answer is an `AccessDecision` of which only `auth` counts."""


class AccessDecision(msgspec.Struct):
    """The router's authentication mode, and the error's type and message if it refuses the DAX client.

    If the router answers with an error instead, that concerns the cache's own user and not the client.
    """

    auth: Literal["off", "warn", "enforce"]
    refusal: tuple[str, str] | None = None
