"""The catalog records that list the latest changes made by auto scaling, and its targets without a resource.

As in AWS Application Auto Scaling, a *target* is the read or write capacity of one table or index, with *bounds*: a
minimum and a maximum. Policies change the capacity within the bounds, and scheduled actions change the bounds.
"""

import msgspec

from trizone.cluster.catalog.records import RecordKind
from trizone.dynamo.table import ScalableTarget, ScalingDimension


class ScheduledRun(msgspec.Struct, frozen=True, array_like=True):
    """The bounds that the scheduled action `name` has set, or why it could not."""

    name: str
    minimum: int | None
    maximum: int | None
    failure: str = ""


class ScalingActivity(msgspec.Struct, frozen=True, array_like=True):
    """One change of provisioned units. `policy` names its cause, and is empty if the target's bounds caused it.

    With a `run`, it is a change of the bounds instead.
    """

    time: float
    before: int
    after: int
    policy: str
    run: ScheduledRun | None = None


ACTIVITIES = RecordKind("scaling", tuple[ScalingActivity, ...])
"""For each target, newest first."""
LEFT_TARGETS = RecordKind("left-targets", tuple[ScalableTarget, ...])
"""By table name: the targets whose table or index was deleted."""


def activities_id(table: int, dimension: ScalingDimension) -> str:
    """The id of a target's record."""
    return f"{table}/{dimension.index}/{dimension.direction}"
