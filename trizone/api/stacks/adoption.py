"""Lets a CloudFormation stack *adopt* an existing table, with its items, instead of creating one. Pure.

`planning` calls `adopted` for each table that is new in a template. Only a deployment that asks for it adopts any.

A candidate has the template's `TableName`, or else a name that the stack would generate for the logical id. Such tables
exist after a restore from a backup without stacks, or if somebody has created a stack's table again by hand.

`site` is a snapshot of the cluster. `site.adoption` says which tables the caller `allows` to be adopted, which other
stacks are the `owners` of tables, and which tables this stack has `retained`: given up without deleting them.
In a stack's record of a table, `physical_id` is its name, `fixed_id` its TableId, and `definition` its properties.
"""

import re
from collections.abc import Container, Mapping

from msgspec.structs import replace

from trizone.api.stacks.live_definition import live_definition
from trizone.api.stacks.model import Definition, PropertyError, Stack, StackResource
from trizone.api.stacks.provider import Site
from trizone.api.stacks.table_definition import INDEXES, VECTORS, check_update
from trizone.api.stacks.table_provider import ADOPT, generated_prefix
from trizone.api.stacks.table_requests import create_request, index_layout
from trizone.dynamo.definition.members import index_of, keys_of
from trizone.dynamo.table import Index, Table

_NAMES_SHOWN_MAX = 10


def adopted(stack: Stack, new: StackResource, site: Site, *, is_replacement: bool) -> StackResource | None:
    """Return the record of the existing table that takes the place of `new`, or None. Raises PropertyError.

    A new table with a generated name never collides, so it would silently give the application an empty table. Hence
    a candidate with such a name that may not be adopted is an error, unless the stack has retained it on purpose.
    """
    is_named = "TableName" in new.definition
    # A replacement with a generated name is meant to be a new table, so it adopts none.
    found = [] if is_replacement and not is_named else namesakes(stack, new, site)
    orphans = [each for each in found if each.name not in site.adoption.retained]
    candidates = orphans or found  # a table that was retained on purpose is the second choice
    chosen = [each for each in candidates if site.adoption.allows(each)]
    if not chosen:
        if orphans and not is_named:
            raise PropertyError(
                f"The table {orphans[0].name} exists outside this stack, and has a name that the stack generates for "
                f"{new.logical_id}. {ADOPT} To get a new, empty table instead, give it a TableName."
            )
        return None
    if len(chosen) > 1:
        names = ", ".join(each.name for each in chosen[:_NAMES_SHOWN_MAX])
        raise PropertyError(f"Several tables could be adopted: {names}. Give the TableName of one of them.")
    check_unowned(chosen[0].name, chosen[0].table_id, site.adoption.owners)
    return adoption_record(new, chosen[0], site)


def namesakes(stack: Stack, new: StackResource, site: Site) -> list[Table]:
    """Return the tables outside the stack whose names fit this new resource.

    Several may have a generated name that fits. If the stack has recorded one of those names for this logical id, only
    that table is considered.
    """
    names = [new.physical_id]
    if "TableName" not in new.definition:
        prefix = generated_prefix(site.stack_name, new.logical_id)
        names = [
            each
            for each in site.topology.table_names()
            if each.startswith(prefix) and re.fullmatch("[0-9A-F]{12}", each[len(prefix) :])
        ]
        current = stack.resources.get(new.logical_id)
        if current is not None and current.physical_id in names:
            names = [current.physical_id]
    own = {each.fixed_id for each in (new, *stack.resources.values(), *stack.replaced)}
    tables = (site.topology.table_named(name) for name in names)
    return [each for each in tables if each is not None and each.status != "DELETING" and each.table_id not in own]


def check_unowned(name: str, table_id: str, owners: Mapping[str, str]) -> None:
    """Raise PropertyError if the table belongs to one of the other stacks, whose names `owners` has by TableId."""
    if owner := owners.get(table_id):
        raise PropertyError(f"The table {name} belongs to the stack {owner}, so it cannot be adopted.")


def adoption_record(new: StackResource, table: Table, site: Site) -> StackResource:
    """Return the stack's record for an adopted table. Raises PropertyError if the template does not fit the table.

    The record describes an update from the table as it is now. Settings that the template does not mention stay.
    """
    wanted = new.definition
    site.dry_run("CreateTable", create_request(table.name, wanted), None)  # the comparison needs a valid definition
    if differing := _mismatch(new, table):
        raise PropertyError(
            f"The table {table.name} cannot be adopted, because the template differs from it in {differing}.", differing
        )
    # `before` is the definition that the update starts from. An update removes what only that one has, so cut it down
    # to what the template mentions. Auto scaling is left out altogether, so that the template's is always applied.
    live = live_definition(table, [wanted], wanted.keys())
    before = _only(live, wanted.keys() - {"Scaling"})
    if stream := before.get("StreamSpecification"):
        before["StreamSpecification"] = _only(stream, wanted["StreamSpecification"])
    for name, index in before.get(INDEXES, {}).items():
        before[INDEXES][name] = _only(index, wanted[INDEXES][name])
    for region, replica in before.get("Replicas", {}).items():  # their own settings are not known here
        before["Replicas"][region] = _only(replica, ("KeySchema", "AttributeDefinitions"))
    check_update(before, wanted)
    return replace(
        new, physical_id=table.name, fixed_id=table.table_id, earlier=[before], is_created=True, is_adopting=True
    )


def _only(members: Definition, names: Container[str]) -> Definition:
    return {name: value for name, value in members.items() if name in names}


def _mismatch(new: StackResource, table: Table) -> str:
    """Return the name of a property that no update can change and in which the two differ, or ""."""

    def layouts(indexes: tuple[Index, ...]) -> dict[str, object]:
        return {each.name: index_layout(each) for each in indexes}

    def wanted(kind: str) -> dict[str, object]:
        return layouts(tuple(map(index_of, new.definition.get(kind, {}).values())))

    types = new.definition["AttributeDefinitions"]
    existing = layouts(table.derived_indexes)
    differs = {
        "KeySchema": keys_of(new.definition) != table.keys,
        "AttributeDefinitions": any(table.attribute_types.get(name, kind) != kind for name, kind in types.items()),
        "LocalSecondaryIndexes": wanted("LocalSecondaryIndexes") != layouts(table.local_indexes),
    }
    for kind in (INDEXES, VECTORS):
        differs[kind] = any(existing.get(name, each) != each for name, each in wanted(kind).items())
    return next((name for name, is_different in differs.items() if is_different), "")
