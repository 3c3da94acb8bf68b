"""Parses the sections [tables.NAME] of a design file, with their indexes (docs/using/design-file.md).

A table's entities are the kinds of items in it. Each `path` is the position in the file that a DesignError reports.
"""

from collections.abc import Iterator
from typing import Annotated, Any, Literal, cast, get_args

import msgspec
from msgspec import Meta

from trizone.api.shapes.model import shapes
from trizone.api.tables.index_checks import check_indexes
from trizone.api.tables.table_checks import check_key_order
from trizone.data_tools.design.file.sections import check_known, dotted, section
from trizone.data_tools.design.model import DesignError, Entity, KeyPath
from trizone.data_tools.design.table_request import table_request
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Index, KeySchema, ScalarType, Table, Throughput

type _Units = Annotated[int, Meta(ge=1, le=10**9)] | None
type _Name = Annotated[str, Meta(min_length=1, max_length=255)]


class _TableSection(msgspec.Struct):
    partition_key: _Name
    sort_key: _Name | None = None
    types: dict[str, ScalarType] = {}
    indexes: Annotated[dict[str, Any], Meta(max_length=100)] = {}
    read_units: _Units = None
    write_units: _Units = None
    time_to_live: str = ""
    infrequent_access: bool = False


class _IndexSection(msgspec.Struct):
    partition_key: _Name | list[_Name] = []
    sort_key: _Name | list[_Name] = []
    projection: Literal["ALL", "KEYS_ONLY"] | list[_Name] = "ALL"
    local: bool = False
    read_units: _Units = None
    write_units: _Units = None


def table_of(name: str, raw: object, entities: list[Entity]) -> Table:
    """Parse and validate a table's section. The types of its keys follow from its entities. Raises DesignError."""
    path = ("tables", name)
    given = section(raw, _TableSection, path)
    if (given.read_units is None) != (given.write_units is None):
        raise DesignError("A provisioned table needs both read_units and write_units.", path)
    indexes = {each: section(raw, _IndexSection, (*path, "indexes", each)) for each, raw in given.indexes.items()}
    types = {key: _type(key, given, entities, place) for key, place in _keys(given, indexes, path)}
    for each in given.types:
        check_known(each, types, "a key of the table or its indexes", (*path, "types", each))
    if given.time_to_live and entities:
        check_known(given.time_to_live, _names(entities), "an attribute of the table", (*path, "time_to_live"))
    built = [(_index(each, index, given, (*path, "indexes", each)), index.local) for each, index in indexes.items()]
    table = Table(
        id=0,
        name=name,
        schema_version=0,
        attribute_types=types,
        keys=KeySchema((given.partition_key,), _listed(given.sort_key)),
        created=0.0,
        billing="PROVISIONED" if given.read_units else "PAY_PER_REQUEST",
        throughput=Throughput(given.read_units or 0, given.write_units or 0),
        local_indexes=tuple(index for index, is_local in built if is_local),
        global_indexes=tuple(index for index, is_local in built if not is_local),
        ttl_attribute=given.time_to_live,
        table_class="STANDARD_INFREQUENT_ACCESS" if given.infrequent_access else "",
    )
    try:
        request = table_request(table)
        shapes()["CreateTable"].validate(request)
        check_key_order(request["KeySchema"])
        check_indexes(request, list(types))
    except ApiError as error:
        raise DesignError(f"DynamoDB would refuse this table: {error.message[:500].rstrip('.')}.", path) from None
    return table


def _listed(names: str | list[str] | None) -> tuple[str, ...]:
    return (names,) if isinstance(names, str) else tuple(names or ())


def _names(entities: list[Entity]) -> set[str]:
    return {name for entity in entities for name in entity.names}


def _keys(table: _TableSection, indexes: dict[str, _IndexSection], path: KeyPath) -> Iterator[tuple[str, KeyPath]]:
    """Yield each key attribute of the table and its indexes, with its position in the file."""
    owners: dict[KeyPath, _TableSection | _IndexSection] = {path: table}
    owners |= {(*path, "indexes", name): index for name, index in indexes.items()}
    for place, owner in owners.items():
        for member in ("partition_key", "sort_key"):
            yield from ((key, (*place, member)) for key in _listed(getattr(owner, member)))


def _type(key: str, table: _TableSection, entities: list[Entity], path: KeyPath) -> ScalarType:
    """Return a key's type: the declared one, the one that the entities agree on, or S."""
    if key in table.types or not entities:
        return table.types.get(key, "S")
    check_known(key, _names(entities), "an attribute of the table's entities", path)
    kinds = {kind: entity.name for entity in entities if (kind := entity.kind(key))}
    if len(kinds) > 1 or not kinds.keys() <= set(get_args(ScalarType.__value__)):
        found = " and ".join(f"{kind} in {name}" for kind, name in kinds.items())
        raise DesignError(f"The key {dotted((key,))} needs one of the types S, N and B, but has {found}.", path)
    return cast(ScalarType, next(iter(kinds), "S"))


def _index(name: str, given: _IndexSection, table: _TableSection, path: KeyPath) -> Index:
    if not given.partition_key and not given.local:
        raise DesignError(f"[{dotted(path)}] needs partition_key, or local = true.", path)
    if (given.read_units or given.write_units) and (given.local or not table.read_units):
        raise DesignError("Only a global index of a provisioned table has units of its own.", path)
    keys = KeySchema(_listed(given.partition_key or table.partition_key), _listed(given.sort_key))
    units = Throughput(given.read_units or table.read_units or 0, given.write_units or table.write_units or 0)
    if given.local:
        units = Throughput()
    if isinstance(given.projection, str):
        return Index(name, keys, given.projection, throughput=units)
    return Index(name, keys, "INCLUDE" if given.projection else "KEYS_ONLY", tuple(given.projection), units)
