"""Adapts capacity to consumption: auto scaling of provisioned tables, and warm throughput of on-demand tables. Pure.

periodic.py calls `with_scaled_tables` and `PeakTracker.change` on auto-admin's leader, and commits the change that they
return. As in AWS Application Auto Scaling, a *target* holds the bounds and the policy for the read or the write units
of one table or global index, and an *activity* records a change. An *owner* is the table or index that has the
capacity.

These changes stay in their region. Each region of a global table measures its own consumption, which includes the
replicated writes, and an automatic change must never overwrite a user's concurrent change in another region.
"""

from collections.abc import Callable, Iterable, Sequence
from math import ceil

from msgspec.structs import replace

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.autoadmin.catalog.left_targets import with_adopted_targets
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.catalog.scheduled_actions import due_targets, with_due_actions
from trizone.cluster.catalog.scaling_activities import ACTIVITIES, ScalingActivity, activities_id
from trizone.cluster.catalog.throttling import policy_of
from trizone.cluster.catalog.topology import CatalogTable
from trizone.dynamo.scaling import SCALE_IN_MINUTES, capacity_owner, targets_in, tracked_units, with_capacity_owner
from trizone.dynamo.table import Index, ScalableTarget, ScalingPolicy, Table
from trizone.dynamo.throughput_changes import changed_throughput, next_decrease_at
from trizone.dynamo.throughput_limits import ThrottlingPolicy

ACTIVITIES_KEPT = 20
"""How many scaling activities are kept for each target."""
MANUAL_CHANGE_S = 60 * SCALE_IN_MINUTES
"""How long units that a user set outside the bounds stay. AWS's alarms need three periods of five minutes."""

type Units = tuple[float, float]
"""Read and write units a second."""
type Minutes = Callable[[int], Sequence[Units]]
"""The consumption of a table id in each finished minute, oldest first."""


def with_scaled_tables(catalog: Catalog, region: str, minutes: Minutes, now: float) -> CatalogChange | None:
    """Return the change that runs due scheduled actions, scales all targets and records their activities, or None.

    `now` is wall-clock time. If a new table or index can take over the targets of a deleted one with its name, only
    that change is returned.
    """
    if adoption := with_adopted_targets(catalog):
        return adoption
    stored = ACTIVITIES.all(catalog.topology.records)
    changes: dict[str, tuple[ScalingActivity, ...] | None] = dict.fromkeys(stored)  # those without a target are deleted
    tables: dict[int, Table] = {}
    scalable = [record.table for record in catalog.topology.tables.values() if record.table.scaling]
    due = due_targets(scalable, now)
    for table in scalable:
        new_units: dict[str, dict[str, int]] = {}  # by index name, then by "Read" or "Write"
        scheduled, runs = with_due_actions(table, due, now)
        if scheduled is not table:
            tables[table.id] = scheduled
        for target in targets_in(scheduled, region):
            record_id = activities_id(table.id, target.dimension)
            changes.pop(record_id, None)  # it has a target, so cancel its deletion
            history = stored.get(record_id, ())
            for run in runs.get(target.dimension, ()):  # a scheduled run changes bounds, so its activity has no units
                history = changes[record_id] = _with_activity(history, ScalingActivity(now, 0, 0, "", run))
            if activity := _next_activity(table, target, history, minutes, now):
                changes[record_id] = _with_activity(history, activity)
                new_units.setdefault(target.dimension.index, {})[target.dimension.direction] = activity.after
        for index, units in new_units.items():
            tables[table.id] = _with_units(tables.get(table.id, table), index, units, now)
    return with_records(catalog, ACTIVITIES, changes, _with_tables(catalog, tables.values()))


def _with_activity(history: Sequence[ScalingActivity], activity: ScalingActivity) -> tuple[ScalingActivity, ...]:
    """Return `history`, which is newest first, with `activity` in front and the oldest ones dropped.

    Listings identify an activity by its millisecond, so the new one is dated at least 2 ms after the previous one. If
    that one is a second or more ahead, its clock was wrong, and its time is not passed on.
    """
    if history and history[0].time < activity.time + 1:
        activity = replace(activity, time=max(activity.time, history[0].time + 0.002))
    return (activity, *history)[:ACTIVITIES_KEPT]


def _next_activity(
    table: Table, target: ScalableTarget, history: Sequence[ScalingActivity], minutes: Minutes, now: float
) -> ScalingActivity | None:
    """Return the change of units that the target's bounds or its policy call for now, or None."""
    owner = capacity_owner(table, target.dimension.index)
    if owner is None or table.billing != "PROVISIONED" or table.status != "ACTIVE":
        return None
    throughput, is_write = owner.throughput, target.dimension.direction == "Write"
    units = throughput.write if is_write else throughput.read
    changed_at = max(table.created, throughput.last_increase, throughput.last_decrease)
    after, cause = min(max(units, target.minimum), target.maximum), ""
    # Units outside the bounds move to the nearest bound, unless they were set recently and after the bounds.
    is_recent_change = target.bounds_changed < changed_at and changed_at > now - MANUAL_CHANGE_S
    if after == units or is_recent_change:
        if target.policy is None:
            return None
        # Each minute is (read, write), so `is_write` serves as the index.
        after = tracked_units(target, units, [minute[is_write] for minute in minutes(_table_id(owner))])
        cause = target.policy.name
        # Scale in only once the target is `SCALE_IN_MINUTES` old, and the units are a minute old.
        if after < units and (now < target.created + 60 * SCALE_IN_MINUTES or now < changed_at + 60):
            return None
        # Runs of scheduled actions start no cooldown.
        last = next((each for each in history if each.run is None), None)
        if last and _is_cooling_down(target.policy, last, units, after, now):
            return None
    if after == units or (after < units and now < next_decrease_at(throughput, now)):
        return None
    return ScalingActivity(now, units, after, cause)


def _is_cooling_down(policy: ScalingPolicy, last: ScalingActivity, units: int, after: int, now: float) -> bool:
    """Return whether the cooldown of the `last` activity forbids changing from `units` to `after`.

    A cooldown does not hold back a larger scale-out, and a scale-out ends the cooldown of a scale-in.
    """
    if last.after < last.before:
        return after < units and now < last.time + (policy.scale_in_cooldown or 0)
    return units < after <= last.after and now < last.time + (policy.scale_out_cooldown or 0)


def _with_units(table: Table, index: str, units: dict[str, int], now: float) -> Table:
    """Return the table with new provisioned `units`, by direction, for itself or for its global index `index`.

    Both directions change together, which counts as one decrease. The warm throughput never falls.
    """
    owner = capacity_owner(table, index)
    assert owner is not None
    old = owner.throughput
    new = changed_throughput(old, units.get("Read", old.read), units.get("Write", old.write), now)
    warm_read, warm_write = max(owner.warm_read, old.read), max(owner.warm_write, old.write)
    return with_capacity_owner(table, replace(owner, throughput=new, warm_read=warm_read, warm_write=warm_write))


class PeakTracker:
    """Raises the warm throughput of throttled on-demand tables to twice their peak, `delay_s` after a new peak.

    Deadlines are not stored: a failover can only lengthen the delay.
    """

    def __init__(self, delay_s: float) -> None:
        self._delay_s = delay_s
        self._deadlines: dict[int, float] = {}  # by table id: when its warm throughput is to rise

    def change(self, catalog: Catalog, peak: Callable[[int], Units], now: float) -> CatalogChange | None:
        """Return the change that raises each warm throughput whose delay has passed, or None.

        `peak` gives the peak consumption of a table id, and `now` is boot time.
        """
        policy = policy_of(catalog.topology)
        earlier_deadlines, self._deadlines = self._deadlines, {}
        tables: dict[int, Table] = {}
        for table in (record.table for record in catalog.topology.tables.values()):
            if not table.name or table.billing != "PAY_PER_REQUEST" or not policy.applies_to(table):
                continue
            owners: tuple[Table | Index, ...] = (table, *table.global_indexes)
            for owner in owners:
                table_id = _table_id(owner)
                if (raised := _with_raised_warm_throughput(owner, peak(table_id), policy)) is None:
                    continue
                if (deadline := earlier_deadlines.get(table_id, now + self._delay_s)) > now:
                    self._deadlines[table_id] = deadline
                else:
                    tables[table.id] = with_capacity_owner(tables.get(table.id, table), raised)
        return _with_tables(catalog, tables.values())


def _with_raised_warm_throughput(owner: Table | Index, peak: Units, policy: ThrottlingPolicy) -> Table | Index | None:
    """Return the table or index with the warm throughput that `peak` earns it, or None if it has that already."""
    read = _warm_units(peak[0], owner.warm_read, policy.on_demand_read_units, policy.account_read_units)
    write = _warm_units(peak[1], owner.warm_write, policy.on_demand_write_units, policy.account_write_units)
    unchanged = (read, write) == (owner.warm_read, owner.warm_write)
    return None if unchanged else replace(owner, warm_read=read, warm_write=write)


def _warm_units(peak: float, warm: int, initial: int, quota: int) -> int:
    """Return twice the peak, at most `quota`, if that exceeds both `warm` and `initial`; otherwise `warm`."""
    wanted = min(ceil(2 * peak), quota)
    return wanted if wanted > max(warm, initial) else warm


def _table_id(owner: Table | Index) -> int:
    return owner.id if isinstance(owner, Table) else owner.table


def _with_tables(catalog: Catalog, tables: Iterable[Table]) -> CatalogChange | None:
    """Return the change that stores these table definitions, or None if there are none."""
    records = tuple(CatalogTable(table, catalog.topology.version + 1) for table in tables)
    return next_change(catalog, tables=records) if records else None
