"""What the cache and its connections need from the outside. Pure.

The cache serves DAX clients. Their protocol replaces an item's attribute names with the id of their list, so these
lists must be stored durably.
"""

from typing import Any, NamedTuple, Protocol


class Signature(NamedTuple):
    """What a client sends to authorize its connection. `token` is empty without a session."""

    access_key: str
    signature: str
    string_to_sign: bytes
    token: str


class Announced(NamedTuple):
    """The node to which discovery sends clients. `address` is a packed IP address."""

    host: str
    address: bytes
    port: int
    zone: str


class Backend(Protocol):
    """The cluster behind the cache. Every failure is an `ApiError`."""

    @property
    def enforces(self) -> bool:
        """Whether requests need `authorize`. It can change, so ask for each request."""

    async def call(self, operation: str, request: dict[str, Any]) -> dict[str, Any]:
        """One attempt, in DynamoDB's JSON. After a status of 500 or more the outcome is unknown.

        The error carries the reasons of a cancellation and the item of a failed condition. DescribeTable gives only the
        name, id and keys.
        """

    async def store_list(self, list_id: int, names: list[str], /) -> None:
        """Make a list of attribute names durable. Fails if the id has other names, or there are too many lists."""

    async def load_list(self, list_id: int, /) -> list[str] | None:
        """The names that were stored under this id."""

    async def authorize(
        self, signature: Signature | None, action: str, address: str, secure: bool, enclosing: str = ""
    ) -> float:
        """Refuse `action`, such as `dax:GetItem`, or return the seconds for which the connection may repeat it.

        `address` is the client's, `secure` says that it uses TLS, and `enclosing` names the transaction's operation if
        the action is part of one.
        """
