"""The states of a *link*, the connection between two regions of an eventually consistent global table. Pure.

Each of the two regions keeps a `LinkRecord` in its entry for the other. No third region reads it, so trouble on one
link changes neither the table's membership nor any other link.

- INTACT: each side gets all of the other's changes, in order.
- BROKEN: this side has given up changes or tombstones that the other needs, and waits for it to answer.
- REFILLING: a new *generation* has begun. Both sides send from fresh cursors, and a comparison covers all that is
  older.
- HELD: that comparison found rows that may or may not have been deleted. An operator must name a region to trust.
- DISSOLVED: the other region has left the table without anyone asking for that, but both still have their items.

Either side may begin a generation, and the higher one wins. The *driver*, whose name sorts first, runs the comparison,
and the other side copies its result. A generation never returns to REFILLING.
"""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from trizone.dynamo.regions import receiving_regions, replica_of
from trizone.dynamo.table import LinkRecord, RegionReplica, Table

ACCEPT_COMMAND: Final = "trizone regions accept-loss"


def drives(table: Table, entry: RegionReplica) -> bool:
    """Return whether this region runs the comparisons of its link to the entry's region."""
    return table.region < entry.region


def is_paused(link: LinkRecord) -> bool:
    """Return whether no changes may pass. Tombstones that would overrule them may be deleted meanwhile."""
    return link.state == "HELD" or (link.state == "BROKEN" and link.lacks_tombstones)


def went_back(table: Table) -> bool:
    """Return whether this region was restored from an older copy, and has yet to be refilled."""
    return any(table.region in entry.link.went_back for entry in table.replicas)


def awaits_comparison(table: Table, entry: RegionReplica) -> bool:
    """Return whether this region went back, and no comparison with the entry's region has ended since.

    One that held the link has exchanged all items but the undecided ones. A later generation keeps their count.
    An operator can also end the wait.
    """
    link = entry.link
    return table.region in link.went_back and not (link.undecided or link.trusted or link.is_loss_accepted)


def with_loss_accepted(table: Table) -> Table:
    """Return the table after an operator has let this region serve without the comparisons that it awaits."""
    for entry in receiving_regions(table):
        if awaits_comparison(table, entry):
            table = with_link(table, entry, replace(entry.link, is_loss_accepted=True))
    return table


def with_link(table: Table, entry: RegionReplica, link: LinkRecord) -> Table:
    """Return the table with this record for the entry's region.

    A new generation gives the region a new origin number. Each partition then starts a new cursor for it, and forgets
    which of its positions it has accepted.
    """
    changed = replace(entry, link=link)
    if link.generation > entry.link.generation:
        link = replace(link, intact_number=entry.link.intact_number or entry.number)
        changed = replace(entry, number=len(table.origins), link=link)
        table = replace(table, origins=(*table.origins, entry.region))
    return replace(table, replicas=tuple(changed if each.region == entry.region else each for each in table.replicas))


def broken(link: LinkRecord, since_ms: int) -> LinkRecord:
    """Return the record after a gap. A held link stays held, since it is refilled in any case."""
    if link.state in ("BROKEN", "HELD"):
        return link
    return replace(link, state="BROKEN", since_ms=link.since_ms or since_ms, trusted=())


def without_tombstones(link: LinkRecord, now_ms: int, rest_ms: int = 0) -> LinkRecord:
    """Return the record of a link for which no more tombstones are kept."""
    rests_until_ms = now_ms + rest_ms if rest_ms else link.rests_until_ms
    return replace(broken(link, now_ms), lacks_tombstones=True, rests_until_ms=rests_until_ms)


def reopened(link: LinkRecord, now_ms: int) -> LinkRecord:
    """Begin a generation. Its number follows the clock, so a restored region hardly repeats one that it has lost."""
    generation = max(now_ms, link.generation + 1)
    return replace(link, state="REFILLING", generation=generation, since_ms=link.since_ms or now_ms)


def after_rollback(link: LinkRecord, region: str, now_ms: int) -> LinkRecord:
    """Begin a generation because `region` went back. An operator's earlier decision did not foresee that."""
    undone = replace(link, trusted=(), undecided=(), is_loss_accepted=False)
    return reopened(replace(undone, went_back=_union(link.went_back, [region])), now_ms)


def trusting(link: LinkRecord, regions: Iterable[str], now_ms: int) -> LinkRecord:
    """Begin a generation that keeps an undecided row if one of these regions has it, and otherwise removes it."""
    return reopened(replace(link, trusted=_union(regions)), now_ms)


def with_result(table: Table, entry: RegionReplica, undecided: tuple[tuple[str, int], ...]) -> Table:
    """Return the table after a refill's comparison has left these numbers of rows undecided.

    A refill may have brought rows that a third region lacks. So each other link then owes a comparison.
    """
    link = entry.link
    if undecided:
        return with_link(table, entry, replace(link, state="HELD", undecided=undecided))
    for other in receiving_regions(table):
        if other.region != entry.region:
            owing = replace(other.link, owed_comparisons=other.link.owed_comparisons + 1)
            table = with_link(table, other, replace(owing, owed_for=_union(owing.owed_for, link.went_back)))
    intact = LinkRecord(generation=link.generation, owed_comparisons=link.owed_comparisons, owed_for=link.owed_for)
    return with_link(table, entry, intact)


def restored_regions(table: Table) -> tuple[str, ...]:
    """Return the regions that went back, and whose writes since then may still have to reach some region from here."""
    return _union(*(entry.link.went_back + entry.link.owed_for for entry in receiving_regions(table)))


def merged(local: Table, remote: Table, now_ms: int) -> Table:
    """Return `local` after it has seen the other side's record of their link."""
    entry, their_entry = _entry_for(local, remote), _entry_for(remote, local)
    if entry is None or their_entry is None:
        return local
    ours, theirs = entry.link, their_entry.link
    if theirs.generation > ours.generation:
        return with_link(local, entry, _following(ours, theirs, local.region, now_ms))
    if theirs.generation < ours.generation or ours.state not in ("REFILLING", "HELD"):
        return local
    if theirs.state == "REFILLING" and not set(theirs.went_back) <= set(ours.went_back):  # both began it at once
        both = replace(ours, went_back=_union(ours.went_back, theirs.went_back))
        return with_link(local, entry, reopened(both, now_ms))
    if theirs.state in ("INTACT", "HELD") and not drives(local, entry):
        return with_result(local, entry, theirs.undecided)
    return local


def _following(ours: LinkRecord, theirs: LinkRecord, region: str, now_ms: int) -> LinkRecord:
    """Join the other side's newer generation, or begin yet another if this side knows more."""
    joined = replace(
        ours,
        state="REFILLING",
        generation=theirs.generation,
        since_ms=min(ours.since_ms or now_ms, theirs.since_ms or now_ms),
        went_back=_union(ours.went_back, theirs.went_back),
        trusted=theirs.trusted,
        undecided=ours.undecided if region in ours.went_back else (),
    )
    if theirs.state in ("INTACT", "HELD"):  # no generation gets that far without this side, which has forgotten it
        return after_rollback(joined, region, now_ms)
    if theirs.state == "BROKEN" or joined.went_back != theirs.went_back:
        return reopened(joined, now_ms)
    return joined


def _entry_for(table: Table, other: Table) -> RegionReplica | None:
    """Return the table's entry for the very replica that `other` is, if it sends its changes there."""
    entry, own = replica_of(table, other.region), replica_of(other, other.region)
    if entry is None or own is None or entry.since != own.since:
        return None
    return entry if entry in receiving_regions(table) else None


def _union(*groups: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted({region for group in groups for region in group}))


def troubled_links(table: Table) -> list[RegionReplica]:
    """Return the entries of the regions with which the table does not replicate as usual."""
    receiving = receiving_regions(table)
    return [
        entry
        for entry in table.replicas
        if entry.link.state == "DISSOLVED" or (entry.link.state != "INTACT" and entry in receiving)
    ]


def explanation(table: Table, entry: RegionReplica) -> str:
    """Say what state a link that is not intact is in, and what it needs."""
    if awaits_comparison(table, entry):
        return f"{_state_of(table, entry)} {refusal_advice(table.region, f'the refill from {entry.region} ends')}"
    return _state_of(table, entry)


def refusal_advice(region: str, awaited: str) -> str:
    """Say what a restored region refuses until `awaited`, which is a clause, and how an operator ends that."""
    return (
        f"Until {awaited}, {region} refuses updates, conditions, transactions and consistent reads. "
        f"To serve them from items that may be old, run: {ACCEPT_COMMAND} {region}"
    )


def _state_of(table: Table, entry: RegionReplica) -> str:
    link = entry.link
    name = f"The link of table {table.name} between {table.region} and {entry.region}"
    restored = f"{' and '.join(link.went_back)} went back to an older copy"
    match link.state:
        case "BROKEN":
            tombstones = ", and no tombstones are kept for it" if link.lacks_tombstones else ""
            return f"{name} has a gap{tombstones}. It is refilled when both answer."
        case "REFILLING" if link.trusted:
            return f"{name} is being refilled. An operator has trusted {' and '.join(link.trusted)}."
        case "REFILLING":
            return f"{name} is being refilled, because {restored if link.went_back else 'it had a gap'}."
        case "HELD":
            cause = f" after {restored}" if link.went_back else ""
            counts = " and ".join(f"{count:,} in {region}" for region, count in link.undecided)
            return (
                f"{name} is held{cause}. Some items are in only one region, and may have been deleted in the other: "
                f"{counts}. Decide with: trizone regions trust {table.name} REGION"
            )
        case _:
            return (
                f"{name} was dissolved, and neither region gets the other's writes. "
                f"Join them again with: trizone regions rejoin {table.name}"
            )
