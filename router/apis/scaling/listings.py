"""The operations of Application Auto Scaling that read: targets, policies, activities, schedules and tags.

A *target* has the scaling settings of the read or write capacity of a table or index. Each listing gives its entries
sort keys that end in `RegisteredTarget.order`. A NextToken is the page's last key in base64.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from trizone.api.scaling import names
from trizone.api.scaling.settings import CONFIGURATION, describe_configuration
from trizone.cluster.catalog.scaling_activities import ACTIVITIES, LEFT_TARGETS, ScalingActivity, activities_id
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.scaling import targets_in
from trizone.dynamo.table import ScalableTarget, ScheduledAction
from trizone.router.apis.scaling.protocol import ResourceError
from trizone.router.core.context import RequestContext

type Body = dict[str, Any]

PAGE_MAX: Final = 50
POLICIES_PAGE: Final = 10
"""AWS's default page of DescribeScalingPolicies."""
ACTIVITY_S: Final = 6 * 7 * 86_400
POLICY_TYPE: Final = "TargetTrackingScaling"
SUSPENSIONS: Final = {
    "DynamicScalingInSuspended": "scale_in_suspended",
    "DynamicScalingOutSuspended": "scale_out_suspended",
    "ScheduledScalingSuspended": "schedule_suspended",
}
_END_OF_TIME_MS: Final = 10**15


class RegisteredTarget(NamedTuple):
    """A target with its table's id (0 if it has no resource), its ResourceId and its ScalableDimension."""

    table: int
    target: ScalableTarget
    resource: str
    dimension: str

    @property
    def order(self) -> str:
        """Its place in listings."""
        return f"{self.resource} {self.dimension}"

    def members(self) -> Body:
        """The members that name it in a response."""
        return {"ServiceNamespace": names.NAMESPACE, "ResourceId": self.resource, "ScalableDimension": self.dimension}

    def arn(self, context: RequestContext) -> str:
        """The ScalableTargetARN."""
        return names.target_arn(context.region, context.account_id, self.resource, self.dimension)


async def describe_targets(body: Body, context: RequestContext) -> Body:
    """DescribeScalableTargets."""
    found = {each.order: each for each in _selected(body, context)}
    keys, rest = _page(found, body)
    return {"ScalableTargets": [_describe_target(found[key], context) for key in keys], **rest}


def _describe_target(each: RegisteredTarget, context: RequestContext) -> Body:
    return each.members() | {
        "MinCapacity": each.target.minimum,
        "MaxCapacity": each.target.maximum,
        "RoleARN": names.role_arn(context.account_id),
        "CreationTime": round(each.target.created, 3),
        "SuspendedState": {member: getattr(each.target, field) for member, field in SUSPENSIONS.items()},
        "ScalableTargetARN": each.arn(context),
    }


async def describe_policies(body: Body, context: RequestContext) -> Body:
    """DescribeScalingPolicies."""
    wanted = set(body.get("PolicyNames", ()))
    found = {
        each.order: (each, policy)
        for each in _selected(body, context)
        if (policy := each.target.policy) and (not wanted or policy.name in wanted)
    }
    keys, rest = _page(found, {"MaxResults": POLICIES_PAGE} | body)
    policies = []
    for each, policy in (found[key] for key in keys):
        metric = {"PredefinedMetricType": names.metric_name(each.target.dimension)}
        members = {
            "PolicyARN": policy_arn(each.resource, each.dimension, policy.name, context),
            "PolicyName": policy.name,
            "PolicyType": POLICY_TYPE,
            CONFIGURATION: describe_configuration(policy) | {"PredefinedMetricSpecification": metric},
            "Alarms": [],
            "CreationTime": round(policy.created, 3),
        }
        policies.append(each.members() | members)
    return {"ScalingPolicies": policies, **rest}


def policy_arn(resource: str, dimension: str, name: str, context: RequestContext) -> str:
    """The PolicyARN."""
    return names.policy_arn(context.region, context.account_id, resource, dimension, name)


async def describe_activities(body: Body, context: RequestContext) -> Body:
    """DescribeScalingActivities, newest first."""
    records = context.catalog.topology.records
    found = {
        # Subtracting the time makes newer activities sort first.
        f"{_END_OF_TIME_MS - int(activity.time * 1000)} {each.order}": (each, activity)
        for each in _selected(body, context)
        for activity in ACTIVITIES.get(records, activities_id(each.table, each.target.dimension)) or ()
        if activity.time > context.clock.wall() - ACTIVITY_S
    }
    keys, rest = _page(found, body)
    activities = []
    for key in keys:
        each, activity = found[key]
        members = {
            "ActivityId": str(names.derived_id(key)),
            "StartTime": round(activity.time, 3),
            "EndTime": round(activity.time, 3),
            **_describe_activity(activity, each.target.dimension.direction),
        }
        activities.append(each.members() | members)
    return {"ScalingActivities": activities, **rest}


def _describe_activity(activity: ScalingActivity, direction: str) -> Body:
    """Describe an activity: the `run` of a scheduled action, or a change of capacity by a policy or a new bound."""
    if run := activity.run:
        bounds = {"min": run.minimum, "max": run.maximum}
        change = " and ".join(f"{bound} capacity to {units}" for bound, units in bounds.items() if units is not None)
        cause = f"scheduled action name {run.name} was triggered"
    else:
        change = f"{direction.lower()} capacity units to {activity.after}."
        bound = f"{'minimum' if activity.after > activity.before else 'maximum'} capacity was set to {activity.after}"
        cause = f"consumed capacity triggered policy {activity.policy}" if activity.policy else bound
    failure = run.failure if run else ""
    return {
        "Description": f"Setting {change}",
        "Cause": cause,
        "StatusCode": "Failed" if failure else "Successful",
        "StatusMessage": failure or f"Successfully set {change}",
    }


async def describe_scheduled_actions(body: Body, context: RequestContext) -> Body:
    """DescribeScheduledActions."""
    wanted = set(body.get("ScheduledActionNames", ()))
    found = {
        f"{action.name} {each.order}": (each, action)
        for each in _selected(body, context)
        for action in each.target.actions
        if not wanted or action.name in wanted
    }
    keys, rest = _page(found, body)
    return {"ScheduledActions": [_describe_action(*found[key], context) for key in keys], **rest}


def _describe_action(each: RegisteredTarget, action: ScheduledAction, context: RequestContext) -> Body:
    bounds = {"MinCapacity": action.minimum, "MaxCapacity": action.maximum}
    members = {
        "ScheduledActionName": action.name,
        "ScheduledActionARN": (
            f"arn:aws:autoscaling:{context.region}:{context.account_id}:scheduledAction:"
            f"{names.derived_id(each.resource, each.dimension)}:resource/{names.NAMESPACE}/{each.resource}"
            f":scheduledActionName/{action.name}"
        ),
        "Schedule": action.schedule,
        "Timezone": action.timezone or None,
        "StartTime": action.start,
        "EndTime": action.end,
        "ScalableTargetAction": {bound: units for bound, units in bounds.items() if units is not None},
        "CreationTime": round(action.created, 3),
    }
    return each.members() | {member: value for member, value in members.items() if value is not None}


async def list_tags(body: Body, context: RequestContext) -> Body:
    """ListTagsForResource."""
    return {"Tags": target_by_arn(body["ResourceARN"], context).target.tags}


def target_by_arn(arn: str, context: RequestContext) -> RegisteredTarget:
    """Return the target of this ARN. Raises `ResourceNotFoundException`."""
    for each in _registered(context):
        if each.arn(context) == arn:
            return each
    raise ResourceError("ResourceNotFoundException", f"No scalable target has the ARN {arn}", arn)


def _registered(context: RequestContext) -> Iterator[RegisteredTarget]:
    """Yield this region's targets, including those that deleted tables and indexes have left (`LEFT_TARGETS`)."""
    topology = context.catalog.topology
    left = LEFT_TARGETS.all(topology.records)
    found = {(name, target.dimension): (0, target) for name, targets in left.items() for target in targets}
    for table in (record.table for record in topology.tables.values()):
        found |= {(table.name, target.dimension): (table.id, target) for target in targets_in(table, context.region)}
    for (name, dimension), (table_id, target) in found.items():
        yield RegisteredTarget(table_id, target, names.resource_id(name, dimension), names.dimension_name(dimension))


def _selected(body: Body, context: RequestContext) -> Iterator[RegisteredTarget]:
    resources = {body["ResourceId"]} if "ResourceId" in body else set(body.get("ResourceIds", ()))
    if "ScalableDimension" in body and not resources:
        raise validation("Scalable dimension cannot be provided without a resource ID")
    for each in _registered(context) if body["ServiceNamespace"] == names.NAMESPACE else ():
        if (not resources or each.resource in resources) and body.get("ScalableDimension") in (None, each.dimension):
            yield each


def _page(found: Mapping[str, object], body: Body) -> tuple[list[str], Body]:
    """The keys of the requested page, and the NextToken member if more follow."""
    size = min(body.get("MaxResults", PAGE_MAX), PAGE_MAX)
    if size < 1:
        raise validation("MaxResults must be at least 1")
    after = _token_key(body["NextToken"]) if body.get("NextToken") else ""
    keys = sorted(key for key in found if key > after)
    return keys[:size], {"NextToken": b64encode(keys[size - 1].encode()).decode()} if len(keys) > size else {}


def _token_key(token: str) -> str:
    """Decode a NextToken. Every valid key ends in a ScalableDimension, and so in "CapacityUnits"."""
    try:
        key = b64decode(token, validate=True).decode()
    except ValueError:
        key = ""
    if not key.endswith("CapacityUnits"):
        raise ApiError("InvalidNextTokenException", "The next token is not valid")
    return key
