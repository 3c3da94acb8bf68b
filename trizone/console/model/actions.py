"""An action is one API request or command. The console sends it, and prints its equivalents from the same object."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, TypeAlias

from trizone.cluster.clients.commands import AdminCommand
from trizone.cluster.faults.messages import ClearFaults
from trizone.cluster.faults.model import Fault

Json: TypeAlias = dict[str, Any]


@dataclass(frozen=True)
class TableDefinition:
    """A CreateTable request, and the settings that need requests of their own."""

    request: Json
    ttl_attribute: str = ""
    recovery: bool = False
    replicas: tuple[str, ...] = ()
    """The regions of a global table, this one first."""
    is_strong: bool = False
    witnesses: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The table's name."""
        return str(self.request["TableName"])

    @property
    def global_indexes(self) -> list[Json]:
        """As in the request."""
        return list(self.request.get("GlobalSecondaryIndexes", ()))

    @property
    def indexes(self) -> dict[str, Json]:
        """Local and global indexes by name."""
        both = (*self.request.get("LocalSecondaryIndexes", ()), *self.global_indexes)
        return {each["IndexName"]: each for each in both}

    @property
    def vector_indexes(self) -> dict[str, Json]:
        """By name."""
        return {each["IndexName"]: each for each in self.request.get("VectorIndexes", ())}

    @property
    def types(self) -> dict[str, str]:
        """The types of the attributes in keys and search schemas."""
        return {each["AttributeName"]: each["AttributeType"] for each in self.request["AttributeDefinitions"]}

    def key(self, index: str = "", role: str = "") -> dict[str, str]:
        """The key attributes with their types, or only those whose `role` is HASH or RANGE."""
        schema = (self.indexes[index] if index else self.request)["KeySchema"]
        names = [each["AttributeName"] for each in schema if role in ("", each["KeyType"])]
        return {name: self.types[name] for name in names}

    @property
    def key_types(self) -> dict[str, str]:
        """The part of `types` that the keys of the table and of its local and global indexes need."""
        used = {name for index in ("", *self.indexes) for name in self.key(index)}
        return {name: kind for name, kind in self.types.items() if name in used}

    def search_schema(self, index: str, role: str = "") -> dict[str, str]:
        """As `key`, for a vector index. A `role` is HASH or INLINE_FILTER."""
        schema = self.vector_indexes[index].get("SearchSchema", ())
        names = [each["AttributeName"] for each in schema if role in ("", each["SearchSchemaElementType"])]
        return {name: self.types[name] for name in names}


@dataclass(frozen=True)
class ApiAction:
    """`result` is the table afterwards, if a template can express the action."""

    operation: str
    request: Json
    result: TableDefinition | None = None


@dataclass(frozen=True)
class CommandAction:
    """The arguments of `trizone`, and what a router gets in their place. Without a `request`, the command runs."""

    words: tuple[str, ...]
    request: Fault | ClearFaults | AdminCommand[Any] | None = None


Action: TypeAlias = ApiAction | CommandAction


@dataclass(frozen=True)
class ClientOptions:
    """How copied code connects. If `signed`, it uses the user's AWS configuration, and otherwise placeholders."""

    endpoint: str
    region: str
    signed: bool = False
    ca_bundle: str = ""
