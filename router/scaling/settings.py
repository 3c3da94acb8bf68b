"""Checks and converts the bounds and policies that both auto scaling APIs share. Checks raise ApiError."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from trizone.dynamo.errors import validation
from trizone.dynamo.scaling import find_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, ScalingPolicy, Table
from trizone.router.scaling.names import metric_name
from trizone.router.tables.table_checks import CAPACITY_UNITS_MAX

CONFIGURATION: Final = "TargetTrackingScalingPolicyConfiguration"
UTILIZATION_MIN, UTILIZATION_MAX = 10.0, 90.0


def bounded_target(
    table: Table, dimension: ScalingDimension, minimum: int | None, maximum: int | None, now: float
) -> ScalableTarget:
    """The dimension's new or existing target with these bounds. None keeps an existing bound."""
    known = find_target(table, dimension)
    if known is not None:
        minimum, maximum = known.minimum if minimum is None else minimum, known.maximum if maximum is None else maximum
    elif table.billing != "PROVISIONED":
        raise validation("Validation failed for scalable target. Reason: PAY_PER_REQUEST table mode is not scalable.")
    if minimum is None or maximum is None:
        raise validation("Minimum and maximum capacity are required to register a new scalable target")
    if maximum < minimum:
        raise validation("Maximum capacity cannot be less than minimum capacity")
    if minimum < 1 or maximum > CAPACITY_UNITS_MAX:
        raise validation(f"Capacity must be between 1 and {CAPACITY_UNITS_MAX}")
    if known is None:
        return ScalableTarget(dimension, minimum, maximum, created=now, bounds_changed=now)
    if (minimum, maximum) == (known.minimum, known.maximum):
        return known
    return replace(known, minimum=minimum, maximum=maximum, bounds_changed=now)


def with_policy(target: ScalableTarget, name: str, configuration: Mapping[str, Any], now: float) -> ScalableTarget:
    """The target with this policy in place of any other."""
    utilization = float(configuration["TargetValue"])
    if not UTILIZATION_MIN <= utilization <= UTILIZATION_MAX:
        raise validation(
            f"For predefined metric type {metric_name(target.dimension)}, target value must be between "
            f"'{UTILIZATION_MIN}' and '{UTILIZATION_MAX}', but was '{utilization}'."
        )
    scale_out, scale_in = configuration.get("ScaleOutCooldown"), configuration.get("ScaleInCooldown")
    if min(scale_out or 0, scale_in or 0) < 0:
        raise validation("A cooldown cannot be negative")
    created = target.policy.created if target.policy and target.policy.name == name else now
    policy = ScalingPolicy(name, utilization, created, scale_out, scale_in, configuration.get("DisableScaleIn"))
    return replace(target, policy=policy)


def describe_configuration(policy: ScalingPolicy) -> dict[str, Any]:
    """The TargetTrackingScalingPolicyConfiguration, without the metric and the members that were never set."""
    members = {
        "TargetValue": policy.utilization,
        "ScaleOutCooldown": policy.scale_out_cooldown,
        "ScaleInCooldown": policy.scale_in_cooldown,
        "DisableScaleIn": policy.disable_scale_in,
    }
    return {member: value for member, value in members.items() if value is not None}
