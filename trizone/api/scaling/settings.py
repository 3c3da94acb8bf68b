"""Validates and applies changes to auto scaling's bounds, policies and scheduled actions. Checks raise ApiError.

A *scalable target* holds these settings for one *dimension*: the read or write capacity of a table or index.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from trizone.api.scaling.names import metric_name
from trizone.api.tables.table_checks import CAPACITY_UNITS_MAX
from trizone.cluster.catalog.schedules import END_OF_SCHEDULES, first_run
from trizone.dynamo.errors import limit_exceeded, validation
from trizone.dynamo.scaling import find_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, ScalingPolicy, ScheduledAction, Table

CONFIGURATION: Final = "TargetTrackingScalingPolicyConfiguration"
UTILIZATION_MIN = 10.0
UTILIZATION_MAX = 90.0
ACTIONS_MAX: Final = 200
"""AWS's quota of scheduled actions for each target."""


def bounded_target(
    table: Table, dimension: ScalingDimension, minimum: int | None, maximum: int | None, now: float
) -> ScalableTarget:
    """Return the dimension's new or existing target with these bounds. None keeps an existing bound."""
    known = find_target(table, dimension)
    if known is not None:
        if minimum is None:
            minimum = known.minimum
        if maximum is None:
            maximum = known.maximum
    elif table.billing != "PROVISIONED":
        raise validation("Validation failed for scalable target. Reason: PAY_PER_REQUEST table mode is not scalable.")
    if minimum is None or maximum is None:
        raise validation("Minimum and maximum capacity are required to register a new scalable target")
    _check_bounds(minimum, maximum)
    if known is None:
        return ScalableTarget(dimension, minimum, maximum, created=now, bounds_changed=now)
    if (minimum, maximum) == (known.minimum, known.maximum):
        return known
    return replace(known, minimum=minimum, maximum=maximum, bounds_changed=now)


def with_policy(target: ScalableTarget, name: str, configuration: Mapping[str, Any], now: float) -> ScalableTarget:
    """Return the target with this policy in place of any other."""
    utilization = float(configuration["TargetValue"])
    if not UTILIZATION_MIN <= utilization <= UTILIZATION_MAX:
        raise validation(
            f"For predefined metric type {metric_name(target.dimension)}, target value must be between "
            f"'{UTILIZATION_MIN}' and '{UTILIZATION_MAX}', but was '{utilization}'."
        )
    scale_out = configuration.get("ScaleOutCooldown")
    scale_in = configuration.get("ScaleInCooldown")
    if min(scale_out or 0, scale_in or 0) < 0:
        raise validation("A cooldown cannot be negative")
    created = target.policy.created if target.policy and target.policy.name == name else now
    policy = ScalingPolicy(name, utilization, created, scale_out, scale_in, configuration.get("DisableScaleIn"))
    return replace(target, policy=policy)


def with_action(target: ScalableTarget, body: Mapping[str, Any], now: float) -> ScalableTarget:
    """Return the target after a PutScheduledAction request.

    An update keeps the members that it omits, except for the start and end times.
    """
    name = body["ScheduledActionName"]
    actions = {each.name: each for each in target.actions}
    old = actions.get(name) or ScheduledAction(name, "", now)  # a new action starts as one without a schedule
    bounds = body.get("ScalableTargetAction") or {"MinCapacity": old.minimum, "MaxCapacity": old.maximum}
    timing = {
        "schedule": body.get("Schedule", old.schedule),
        "timezone": body.get("Timezone", old.timezone),
        "start": body.get("StartTime"),
        "end": body.get("EndTime"),
    }
    action = replace(old, minimum=bounds.get("MinCapacity"), maximum=bounds.get("MaxCapacity"), **timing)
    _check_action(action)
    if not old.due or replace(old, **timing) != old:  # no run is scheduled, or the timing has changed
        action = replace(action, due=first_run(action, now))
    actions[name] = action
    if len(actions) > ACTIONS_MAX:
        raise limit_exceeded(f"A scalable target can have at most {ACTIONS_MAX} scheduled actions")
    return replace(target, actions=tuple(actions.values()))


def _check_action(action: ScheduledAction) -> None:
    bounds = [each for each in (action.minimum, action.maximum) if each is not None]
    if not action.schedule:
        raise validation("Schedule is required to create a scheduled action")
    if not bounds:
        raise validation("At least one of minimum capacity and maximum capacity should be provided.")
    _check_bounds(bounds[0], bounds[-1])  # a single bound is checked as both minimum and maximum
    times = [each for each in (action.start, action.end) if each is not None]
    if not all(0 <= each < END_OF_SCHEDULES for each in times):
        raise validation("StartTime and EndTime must be in the years 1970 to 2199")
    if times != sorted(times):
        raise validation("EndTime cannot be before StartTime")


def _check_bounds(minimum: int, maximum: int) -> None:
    if maximum < minimum:
        raise validation("Maximum capacity cannot be less than minimum capacity")
    if minimum < 1 or maximum > CAPACITY_UNITS_MAX:
        raise validation(f"Capacity must be between 1 and {CAPACITY_UNITS_MAX}")


def describe_configuration(policy: ScalingPolicy) -> dict[str, Any]:
    """Return the TargetTrackingScalingPolicyConfiguration, without the metric and the members that were never set."""
    members = {
        "TargetValue": policy.utilization,
        "ScaleOutCooldown": policy.scale_out_cooldown,
        "ScaleInCooldown": policy.scale_in_cooldown,
        "DisableScaleIn": policy.disable_scale_in,
    }
    return {member: value for member, value in members.items() if value is not None}
