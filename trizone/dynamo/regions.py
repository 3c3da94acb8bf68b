"""Conflict resolution and membership of global tables.

The write with the greater `(stamp, region)` wins everywhere, so all regions converge on the same item. Membership maps
each region to its newest entry. In a merge the entry with the later `since` wins, and a removal wins a tie. Regions
that exchange their maps therefore converge in any order of delivery.

A *stamp* is a write's time on a hybrid logical clock. An *entry* is a `RegionReplica` in `table.replicas`. Item headers
name the writing region by an *origin number*, an index into `table.origins` that holds only in this region; its first
two places, `OWN` and `RETURNED`, both name this region. `table.region` is empty unless the table is global. A strongly
consistent table has a `journal`, a log shared by its regions, and needs no conflict resolution. `told` is a definition
received from another region.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec

from trizone.dynamo.definition.field_rules import Scope, defaults_in, values_in
from trizone.dynamo.table import Attachments, Insights, LinkRecord, RegionReplica, ReplicaSettings, Table

OWN: Final = 0
"""The origin number of this region's own writes."""
RETURNED: Final = 1
"""The origin number of writes that this region lost and recovered from another. They are not sent again."""
FIRST_OTHER: Final = 2

AHEAD_MS_MAX: Final = 60_000
"""A change stamped further ahead of the local clock does not advance that clock, because one of them must be wrong."""

NOT_READY: Final = "RegionNotReady"
"""The failure type for changes that a region cannot take yet, as just after an election or a change of the link."""

REQUEST_S: Final = 30.0
"""How long a caller waits for another region's answer. An older request changes nothing."""

PRESENT: Final = ("CREATING", "FILLING", "ACTIVE")
"""States of a region that gets every change."""


_RANKS: Final = {"CUT_OFF": 1, "CREATION_FAILED": 1, "DELETING": 2, "REMOVED": 2}
"""Breaks ties between entries with the same time: the higher rank wins. Present regions have rank 0."""


class Version(NamedTuple):
    """A write's identity and order. The greater version wins."""

    stamp: int
    region: str


def region_of(table: Table, number: int) -> str:
    """The region that an item header's number stands for; "" in a table that is not global."""
    return table.origins[number] if number < len(table.origins) else table.region


def number_of(table: Table, region: str) -> int | None:
    """The origin number for replicated writes of a region; None if that region is not known here yet."""
    if region == table.region:
        return RETURNED
    found = numbers_of(table, region)
    return found[-1] if found else None


def numbers_of(table: Table, region: str) -> list[int]:
    """All origin numbers that another region has had here, oldest first."""
    return [number for number, name in enumerate(table.origins) if name == region and number >= FIRST_OTHER]


def replica_of(table: Table, region: str) -> RegionReplica | None:
    """The region's entry."""
    return next((replica for replica in table.replicas if replica.region == region), None)


def receiving_regions(table: Table) -> tuple[RegionReplica, ...]:
    """The other regions that are to get this region's changes. With a journal, they get them from there."""
    own = replica_of(table, table.region)
    if own is None or own.state not in PRESENT or table.journal is not None:
        return ()
    return tuple(replica for replica in table.replicas if replica.state in PRESENT and replica.region != table.region)


def is_global(table: Table | None) -> bool:
    """Whether the table keeps what last-writer-wins needs: stamps with origins, and tombstones."""
    return table is not None and bool(table.region) and table.journal is None


def made_global(table: Table, region: str, since: int) -> Table:
    """The table as the only replica of a global table. One that is global already stays as it is."""
    if table.region:
        return table
    own = RegionReplica(region, OWN, since, "ACTIVE", region)
    return msgspec.structs.replace(table, region=region, origins=(region, region), replicas=(own,))


def next_since(table: Table, now_ms: int) -> int:
    """A time for the next membership change that supersedes all earlier ones."""
    return max((now_ms, *(replica.since + 1 for replica in table.replicas)))


def with_entry(table: Table, entry: RegionReplica) -> Table:
    """Merge `entry` into the table. The entry's number and state are the sender's.

    Entries that are not newer are ignored. A joining region gets a new number. So does one that is first seen as
    removed, since other regions may still forward its items.
    """
    known = replica_of(table, entry.region)
    if known is not None and _age(known) >= _age(entry):
        return table
    rejoins = entry.rejoined and entry.state in PRESENT and known is not None
    if entry.region == table.region and entry.state in PRESENT and not rejoins:
        return _left_meanwhile(table)
    if entry.region == table.region:
        number, origins = OWN, table.origins
    elif entry.state not in PRESENT and known is not None:
        number, origins = known.number, table.origins
    else:
        number, origins = len(table.origins), (*table.origins, entry.region)
    state = entry.state
    if state in ("FILLING", "ACTIVE") and entry.region != table.region:
        state = "FILLING"  # it exists, but has no data from this region yet
    elif rejoins:
        state = "ACTIVE"
    changed = RegionReplica(entry.region, number, entry.since, state, entry.by, entry.rejoined)
    others = tuple(replica for replica in table.replicas if replica.region != entry.region)
    replicas = tuple(sorted((*others, changed), key=lambda replica: replica.region))
    table = msgspec.structs.replace(table, origins=origins, replicas=replicas)
    return _with_links_to_refill(table, changed) if rejoins else table


def _with_links_to_refill(table: Table, rejoined: RegionReplica) -> Table:
    """Mark the links of a region that has rejoined as broken, with both sides trusted (see `link_states`)."""
    replicas = list(table.replicas)
    for index, other in enumerate(replicas):
        ends = tuple(sorted((table.region, other.region)))
        if other in receiving_regions(table) and rejoined.region in ends:
            link = LinkRecord("BROKEN", other.link.generation, rejoined.since, trusted=ends, lacks_tombstones=True)
            replicas[index] = msgspec.structs.replace(other, link=link)
    return msgspec.structs.replace(table, replicas=tuple(replicas))


def _left_meanwhile(table: Table) -> Table:
    """The table of a region that missed both its removal and its re-addition. The local data belongs to the earlier
    membership and must be deleted before the region can join.
    """
    own = replica_of(table, table.region)
    return with_state(table, own.region, own.since, "DELETING") if own and own.state in PRESENT else table


def _age(entry: RegionReplica) -> tuple[int, int]:
    """Return the key by which a region's entries are ordered. The greater one wins."""
    return entry.since, _RANKS.get(entry.state, 0)


def with_entries(table: Table, entries: Iterable[RegionReplica]) -> Table:
    """Merge all of another region's entries into the table."""
    for entry in entries:
        table = with_entry(table, entry)
    return table


def is_same_table(here: Table, told: Table) -> bool:
    """Whether another region's table of this name is a replica of the same global table, that is, one of them has the
    other's current membership entry. Independently created tables share only the name.
    """
    return _knows(here, told) or _knows(told, here)


def _knows(table: Table, other: Table) -> bool:
    known, own = replica_of(table, other.region), replica_of(other, other.region)
    return known is not None and own is not None and known.since == own.since


def with_state(table: Table, region: str, since: int, state: str) -> Table:
    """Set the state of the entry created at `since`, unless a newer entry has replaced it."""
    replicas = tuple(
        msgspec.structs.replace(replica, state=state)
        if replica.region == region and replica.since == since
        else replica
        for replica in table.replicas
    )
    return msgspec.structs.replace(table, replicas=replicas)


def joined(told: Table, region: str, entry: RegionReplica) -> Table:
    """The initial table of a joining `region`, from another region's definition and the joining entry in it.

    It starts empty and assigns its own origin numbers.
    """
    made = msgspec.structs.replace(
        told,
        id=0,
        schema_version=1,
        status="CREATING",
        region=region,
        origins=(region, region),
        replicas=(RegionReplica(region, OWN, entry.since, "ACTIVE", entry.by),),
        sse_key=told.replica_keys.get(region, told.sse_key),
        throughput=msgspec.structs.replace(told.throughput, read=told.read_overrides.get(region, told.throughput.read)),
        streams=told.streams[-1:] if told.stream is not None else (),
        **defaults_in(Scope.RESET_ON_JOIN),
    )
    made = made.with_derived(
        msgspec.structs.replace(index, table=0, status="CREATING", backfilling=False)
        for index in told.derived_indexes
        if index.status != "DELETING"
    )
    return with_entries(made, [replica for replica in told.replicas if replica.region != region])


def without_keys(table: Table) -> Table:
    """The table as other regions hear of it. Each has data keys of its own."""
    return msgspec.structs.replace(table, encryption=None, key_refusal=None) if table.encryption else table


def settings_of(table: Table) -> ReplicaSettings:
    """The settings of the table's own region."""
    own, label = replica_of(table, table.region), table.stream.label if table.stream else ""
    return ReplicaSettings(
        since=own.since if own else 0,
        attachments=Attachments(table.tags, table.resource_policy, table.policy_revision),
        stream_label=label,
        stream_attachments=table.stream_attachments.get(label, Attachments()),
        insights=insights_by_name(table),
        **values_in(table, Scope.REPLICA_SETTING),
    )


def with_settings(table: Table, settings: ReplicaSettings) -> Table:
    """The table with these settings, but for those of an index or a stream that it lacks."""
    of_streams = {label: each for label, each in table.stream_attachments.items() if label != settings.stream_label}
    if settings.stream_attachments != Attachments() and table.stream and table.stream.label == settings.stream_label:
        of_streams[settings.stream_label] = settings.stream_attachments
    return msgspec.structs.replace(
        table,
        stream_attachments=of_streams,
        insights=insights_by_id(table, settings.insights),
        **msgspec.structs.asdict(settings.attachments),
        **{member: getattr(settings, member) for member in values_in(table, Scope.REPLICA_SETTING)},
    )


def insights_by_name(table: Table) -> dict[str, Insights]:
    """Return the Contributor Insights settings by index name, which holds in any cluster. "" is the table."""
    return {name: table.insights[owner] for name, owner in _owner_ids(table).items() if owner in table.insights}


def insights_by_id(table: Table, named: dict[str, Insights]) -> dict[int, Insights]:
    """Return these settings as the table stores them, without those of indexes that it lacks."""
    owners = _owner_ids(table)
    return {owners[name]: each for name, each in named.items() if name in owners}


def _owner_ids(table: Table) -> dict[str, int]:
    """Return the id of the table (under "") and of each global index's own table, which is 0 until it exists."""
    return {"": table.id} | {index.name: index.table for index in table.global_indexes if index.table}
