"""Parses the sections [patterns.NAME] of a design file (docs/using/design-file.md).

A pattern is one kind of read or write that the application makes, on entities (kinds of items) of one table. Each
`path` is the position in the file that a DesignError reports.
"""

from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from trizone.data_tools.design.file.sections import check_known, comparisons_of, dotted, section, value_of
from trizone.data_tools.design.model import AccessPattern, Action, DesignError, Entity, KeyPath
from trizone.data_tools.design.sample import indexes_of
from trizone.dynamo.table import Table

_OPTIONS: Final[dict[Action, str]] = {
    "read": "given range where order_by descending limit attributes consistent index scan expect",
    "put": "",
    "update": "where set append",
    "delete": "where",
}
"""The keys that go with each action, besides per_second and transaction."""


class _PatternSection(msgspec.Struct):
    read: str | Annotated[list[str], Meta(min_length=1)] = ""
    put: str = ""
    update: str = ""
    delete: str = ""
    per_second: Annotated[float, Meta(ge=0, le=1e9)] = 1.0
    given: str | list[str] = []
    range: str = ""
    where: dict[str, Any] = {}
    order_by: str = ""
    descending: bool = False
    limit: Annotated[int, Meta(ge=1, le=10**9)] | None = None
    attributes: list[str] = []
    consistent: bool = False
    transaction: bool = False
    index: str | None = None
    scan: bool = False
    expect: Annotated[int, Meta(ge=0)] | None = None
    changes: list[str] | dict[str, Any] = msgspec.field(default=[], name="set")
    append: str = ""


def pattern_of(name: str, raw: Any, tables: dict[str, Table], entities: dict[str, Entity]) -> AccessPattern:
    """Parse a pattern's section, and check it against the tables and entities. Raises DesignError."""
    path = ("patterns", name)
    given = section(raw, _PatternSection, path)
    actions = [action for action in _OPTIONS if action in raw]
    if len(actions) != 1:
        raise DesignError(f"[{dotted(path)}] needs exactly one of read, put, update and delete.", path)
    action = actions[0]
    unexpected = raw.keys() - {action, "per_second", "transaction", *_OPTIONS[action].split()}
    if unexpected:
        key = min(unexpected)
        raise DesignError(f"{key} does not go with {action}.", (*path, key))
    if action == "update" and not given.changes and not given.append:
        raise DesignError("An update needs set or append.", path)
    own = _entities(getattr(given, action), action, tables, entities, (*path, action))
    if given.index is not None:  # "" demands the table itself, and None leaves the choice open
        check_known(given.index, ["", *indexes_of(tables[own[0].table])], "an index of its table", (*path, "index"))
    names = {name for entity in own for name in entity.names}
    _check_attributes(given, names, own, path)
    # `set` has either new values by name, or just names. None then stands for any value but the current one.
    if isinstance(given.changes, dict):
        changes = {name: value_of(each, (*path, "set", name)) or None for name, each in given.changes.items()}
    else:
        changes = dict.fromkeys(given.changes)
    return AccessPattern(
        name=name,
        action=action,
        entities=own,
        per_second=given.per_second,
        given=tuple(_listed(given.given)),
        range=given.range,
        where=comparisons_of(given.where, names, (*path, "where")),
        order_by=given.order_by,
        descending=given.descending,
        limit=given.limit or 0,
        attributes=tuple(dict.fromkeys(given.attributes)),
        consistent=given.consistent or given.transaction,
        transaction=given.transaction,
        index=given.index,
        scan=given.scan,
        expect=given.expect,
        changes=changes,
        append=given.append,
    )


def _listed(names: str | list[str] | dict[str, Any]) -> list[str]:
    if isinstance(names, str):
        return [names] if names else []
    return list(names)


def _entities(
    named: str | list[str], action: Action, tables: dict[str, Table], entities: dict[str, Entity], path: KeyPath
) -> tuple[Entity, ...]:
    """Return the entities that a pattern names. A table's name stands for all its entities."""
    found: dict[str, Entity] = {}
    for name in _listed(named) or [""]:  # an empty name must fail the check too
        check_known(name, {*entities, *tables}, "an entity or table of the design", path)
        of_table = {key: each for key, each in entities.items() if each.table == name}
        found |= {name: entities[name]} if name in entities else of_table
    if not found:
        raise DesignError("This table has no items: add an entity to it.", path)
    if len({each.table for each in found.values()}) > 1 or (action != "read" and len(found) > 1):
        raise DesignError("A read names entities of one table, and a write names one entity.", path)
    return tuple(found.values())


def _check_attributes(given: _PatternSection, names: set[str], entities: tuple[Entity, ...], path: KeyPath) -> None:
    """Raise DesignError if the pattern names an attribute that is unknown, of the wrong type, or compared twice."""
    members = {"given": given.given, "range": given.range, "order_by": given.order_by, "append": given.append}
    for key, named in (members | {"attributes": given.attributes, "set": given.changes}).items():
        for name in _listed(named):
            check_known(name, names, "an attribute of its entity", (*path, key))
            kinds = {entity.kind(name) for entity in entities} - {None}
            if key in ("range", "order_by") and kinds not in ({"S"}, {"N"}, {"B"}):
                raise DesignError(f"{key} needs a string, number or binary attribute.", (*path, key))
            if key == "append" and kinds != {"L"}:
                raise DesignError("append needs a list attribute.", (*path, key))
    asked = [*_listed(given.given), *_listed(given.range), *given.where]
    for name in asked:
        if asked.count(name) > 1:
            raise DesignError(f"{dotted((name,))} stands twice in given, range and where.", path)
