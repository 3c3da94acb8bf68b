"""The dialogs that change a table's capacity, protection, tags and replicas, and that delete items.

A form's `build` gets the texts of its fields in order, and returns the request together with the table's definition
`after` it. An on-demand maximum of -1 means none. `table.replicas` lists the regions of a global table, this one first,
and is empty for other tables. A *strong* table is strongly consistent across three regions, one of which may be a
*witness* that serves no items.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from msgspec import structs

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.forms import (
    ON_DEMAND,
    PROVISIONED,
    ActionForm,
    FormField,
    capacity_fields,
    provisioned_units,
    update_table,
    whole_number,
)
from trizone.console.model.item_actions import key_of
from trizone.console.model.values import key_text
from trizone.dynamo.definition.members import capacity_members
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.table import Throughput
from trizone.dynamo.values import Item
from trizone.toolkit.terminal.text import counted

_STRONG: Final = ("Consistency", "STRONG")


def change_capacity(table: TableSpec) -> ActionForm:
    """Return the form for the mode, and the units of the table and its global indexes.

    The request has only what changes, because DynamoDB refuses units that stay the same.
    """

    def build(mode: str, read: str, write: str, most_read: str, most_write: str, *units: str) -> ApiAction:
        if mode == PROVISIONED and table.vector_indexes:
            raise ValueError("Vector indexes need on-demand capacity, so delete them first")
        after, members = (
            _provisioned(table, provisioned_units(read, write), units)
            if mode == PROVISIONED
            else _on_demand(table, _ceiling("read", most_read), _ceiling("write", most_write))
        )
        members = ({"BillingMode": mode} if mode != table.billing else {}) | members
        if not members:
            raise ValueError("Change the mode or a number")
        return update_table(after, members)

    fields = list(capacity_fields(table.throughput))
    for way, most in (("read", table.on_demand_read), ("write", table.on_demand_write)):
        shown = str(most) if most > 0 else ""
        fields.append(FormField(f"Maximum {way} units (optional)", shown, when=("Capacity", ON_DEMAND)))
    for index in table.global_indexes:
        fields += [
            replace(each, label=f"{each.label} of {index.name}") for each in capacity_fields(index.throughput)[1:]
        ]
    note = "Provisioning more than 3,000 read or 1,000 write units a partition splits partitions. They never merge."
    return ActionForm("Change capacity", build, fields, note=note)


def _provisioned(table: TableSpec, units: Throughput, texts: Sequence[str]) -> tuple[TableSpec, Json]:
    """Return the provisioned table and UpdateTable's members. `texts` has each index's read and write units."""
    members = capacity_members(units) if units != table.throughput else {}
    indexes = []
    for index, read, write in zip(table.global_indexes, texts[::2], texts[1::2], strict=True):
        own = provisioned_units(read, write)
        indexes.append(structs.replace(index, throughput=own, on_demand_read=-1, on_demand_write=-1))
        if own != index.throughput:
            update = {"IndexName": index.name, **capacity_members(own)}
            members.setdefault("GlobalSecondaryIndexUpdates", []).append({"Update": update})
    after = replace(table, billing=PROVISIONED, throughput=units, global_indexes=tuple(indexes))
    return replace(after, on_demand_read=-1, on_demand_write=-1), members


def _on_demand(table: TableSpec, read: int, write: int) -> tuple[TableSpec, Json]:
    """Return the on-demand table with these ceilings, and UpdateTable's members. A ceiling of -1 removes it."""
    ceilings = {"Read": (table.on_demand_read, read), "Write": (table.on_demand_write, write)}
    wanted = {f"Max{way}RequestUnits": new for way, (old, new) in ceilings.items() if max(old, new) > 0}
    members = {"OnDemandThroughput": wanted} if any(old != new for old, new in ceilings.values()) else {}
    indexes = tuple(structs.replace(index, throughput=Throughput()) for index in table.global_indexes)
    after = replace(table, billing=ON_DEMAND, throughput=Throughput(), global_indexes=indexes)
    return replace(after, on_demand_read=read, on_demand_write=write), members


def _ceiling(way: str, text: str) -> int:
    return whole_number(f"Maximum {way} units", text) if text.strip() else -1


def switch_protection(table: TableSpec) -> ActionForm:
    """Return the form that turns deletion protection on if it is off, and off if it is on."""
    wanted = not table.deletion_protection
    action = update_table(replace(table, deletion_protection=wanted), {"DeletionProtectionEnabled": wanted})
    if wanted:
        return ActionForm("Turn on protection", lambda: action, note="The table cannot be deleted; its items can.")
    return ActionForm("Turn off protection", lambda: action, warning="The table can then be deleted.")


def set_tag(table: TableSpec, arn: str) -> ActionForm:
    """Return the form that adds a tag, or changes its value."""

    def build(key: str, value: str) -> ApiAction:
        after = replace(table, tags=table.tags | {key: value})
        return ApiAction("TagResource", {"ResourceArn": arn, "Tags": [{"Key": key, "Value": value}]}, after)

    fields = [FormField("Key", required=True), FormField("Value")]
    return ActionForm("Set tag", build, fields, note="A key that exists gets the new value.")


def remove_tag(table: TableSpec, arn: str, key: str) -> ActionForm:
    """Return the form that removes one tag."""
    after = replace(table, tags={each: value for each, value in table.tags.items() if each != key})
    action = ApiAction("UntagResource", {"ResourceArn": arn, "TagKeys": [key]}, after)
    return ActionForm("Remove tag", lambda: action, warning=f"Policies may depend on the tag {key}.")


def add_replica(table: TableSpec, home: str, known: Sequence[str]) -> ActionForm:
    """Return the form that adds one eventually consistent replica, or a strong table's two regions besides `home`."""

    def build(region: str, consistency: str = "EVENTUAL", third: str = "", role: str = "") -> ApiAction:
        is_strong, regions, witnesses = consistency == "STRONG", [region.strip()], list[str]()
        if is_strong:
            (witnesses if role == "witness" else regions).append(third.strip())
        members = _region_updates("Create", regions, witnesses)
        members |= {"MultiRegionConsistency": "STRONG"} if is_strong else {}
        view = table.stream_view or (None if is_strong else "NEW_AND_OLD_IMAGES")
        replicas = (*(table.replicas or (home,)), *regions)
        after = replace(table, stream_view=view, replicas=replicas, is_strong=is_strong, witnesses=tuple(witnesses))
        return update_table(after, members)

    free = [each for each in known if each not in (home, *table.replicas)]
    # Suggest the first two unused regions, as far as there are any.
    first, second, *_ = *free, "", ""
    fields = [FormField("Region", first, required=True, suggestions=free)]
    if table.replicas:
        return ActionForm("Add replica", build, fields)
    fields += [
        FormField("Consistency", "EVENTUAL", {"EVENTUAL": "Eventual", "STRONG": "Strong"}),
        FormField("Third region", second, required=True, suggestions=free, when=_STRONG),
        FormField("Its role", "replica", {"replica": "Replica", "witness": "Witness"}, when=_STRONG),
    ]
    note = "A strong table spans three regions. It must be empty, and have no local index and no time to live."
    return ActionForm("Add replica", build, fields, note=note)


def remove_replica(table: TableSpec, region: str) -> ActionForm:
    """Return the form that removes a replica. A strong table can only lose both other regions at once."""
    regions, witnesses = (table.replicas[1:], table.witnesses) if table.is_strong else ((region,), ())
    kept = tuple(each for each in table.replicas if each not in regions)
    # With only this region left, the table is no longer global.
    after = replace(table, replicas=kept if kept[1:] else (), is_strong=False, witnesses=())
    action = update_table(after, _region_updates("Delete", regions, witnesses))
    warning = f"This deletes {table.name} in {' and '.join((*regions, *witnesses))}. It stays in this region."
    title = "Remove both regions" if table.is_strong else "Remove replica"
    return ActionForm(title, lambda: action, (), warning, table.name)


def _region_updates(verb: str, replicas: Sequence[str], witnesses: Sequence[str]) -> Json:
    members = {"ReplicaUpdates": replicas, "GlobalTableWitnessUpdates": witnesses}
    return {name: [{verb: {"RegionName": each}} for each in regions] for name, regions in members.items() if regions}


def delete_items(table: TableSpec, items: Sequence[Item]) -> ActionForm:
    """Return the form that deletes up to a page of items, which one batch holds. Raises ValueError."""
    # A batch must not name a key twice.
    keys = list({repr(key): key for key in (key_of(table, item) for item in items)}.values())
    action = ApiAction("BatchWriteItem", {"RequestItems": {table.name: [{"DeleteRequest": {"Key": k}} for k in keys]}})
    named = ", ".join(map(key_text, keys[:5])) + (", …" if keys[5:] else "")
    warning = f"This deletes {counted(len(keys), 'item')}{everywhere(table)}, whatever they hold now: {named}"
    return ActionForm("Delete items", lambda: action, warning=warning)


def everywhere(table: TableSpec) -> str:
    """Return the words that warn of a global table's reach."""
    return " in all its regions" if table.replicas else ""
