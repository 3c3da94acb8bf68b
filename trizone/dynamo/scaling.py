"""The scalable targets of a table, and the rules of target tracking.

Source: "Managing throughput capacity automatically with DynamoDB auto scaling" in DynamoDB's developer guide.

A *target* has the bounds and the policy for one *dimension*: the read or write units of the table or of a global index.
A dimension's `region` is empty for writes, whose settings all regions of a global table share.
"""

from collections.abc import Sequence
from math import ceil
from typing import Final

from msgspec.structs import replace

from trizone.dynamo.table import Index, ScalableTarget, ScalingDimension, Table

SCALE_OUT_MINUTES: Final = 2
SCALE_IN_MINUTES: Final = 15
SCALE_IN_MARGIN: Final = 20.0
"""Percentage points below the target at which a minute counts as low."""


def targets_in(table: Table, region: str) -> list[ScalableTarget]:
    """The targets that apply in a region."""
    return [target for target in table.scaling if target.dimension.region in ("", region)]


def find_target(table: Table, dimension: ScalingDimension) -> ScalableTarget | None:
    """The target of a dimension, if one is registered."""
    return next((target for target in table.scaling if target.dimension == dimension), None)


def with_target(table: Table, dimension: ScalingDimension, target: ScalableTarget | None) -> Table:
    """The table with the dimension's target replaced, or removed for None."""
    targets = {each.dimension: each for each in table.scaling} | {dimension: target}
    return replace(table, scaling=tuple(each for each in targets.values() if each is not None))


def without_orphaned_targets(table: Table) -> Table:
    """The table without the targets of deleted indexes."""
    return replace(table, scaling=tuple(each for each in table.scaling if capacity_owner(table, each.dimension.index)))


def with_inherited_targets(table: Table, source: str, added: str) -> Table:
    """The table in which the new region `added` starts with the read targets of the region `source`."""
    kept = [each for each in table.scaling if each.dimension.region != added]
    copied = [each for each in kept if each.dimension.region == source]
    copies = (replace(each, dimension=replace(each.dimension, region=added), actions=()) for each in copied)
    return replace(table, scaling=(*kept, *copies))


def capacity_owner(table: Table, index: str) -> Table | Index | None:
    """The global index of this name, or the table itself for ""."""
    return next((each for each in table.global_indexes if each.name == index), None) if index else table


def with_capacity_owner(table: Table, owner: Table | Index) -> Table:
    """The table after a change of one of its `capacity_owner`s."""
    if isinstance(owner, Table):
        return owner
    indexes = tuple(owner if each.name == owner.name else each for each in table.global_indexes)
    return replace(table, global_indexes=indexes)


def tracked_units(target: ScalableTarget, units: int, minutes: Sequence[float]) -> int:
    """The units that the target's policy asks for. `minutes`: units consumed a second in each minute, oldest first."""
    policy = target.policy
    if policy is None:
        return units
    # The thresholds for scaling out and in, in percent of the provisioned `units`. Both ways aim at `high`.
    high, low = policy.utilization, max(policy.utilization - SCALE_IN_MARGIN, policy.utilization / 2)
    recent, longer = minutes[-SCALE_OUT_MINUTES:], minutes[-SCALE_IN_MINUTES:]
    if len(recent) == SCALE_OUT_MINUTES and 100 * min(recent) > units * high and not target.scale_out_suspended:
        return max(units, min(target.maximum, ceil(100 * recent[-1] / high)))
    may_shrink = not target.scale_in_suspended and not policy.disable_scale_in
    if len(longer) == SCALE_IN_MINUTES and 100 * max(longer) < units * low and may_shrink:
        return min(units, max(target.minimum, ceil(100 * max(longer) / high)))
    return units
