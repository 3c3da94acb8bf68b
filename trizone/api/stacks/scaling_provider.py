"""Implements the CloudFormation resources of auto scaling: scalable targets and scaling policies. Pure.

`provider.Provider` documents the methods. A resource's *definition* holds its properties, its `earlier` definitions are
those that it is being updated from, and its `fixed_id` is the TableId of the table that it scales. A `Site` is the
cluster at one moment.
"""

# ruff: noqa: ARG002 - the providers share one interface
from datetime import UTC, datetime
from typing import Any, Final

from trizone.api.scaling import names
from trizone.api.scaling.settings import describe_configuration
from trizone.api.stacks.model import Definition, PropertyError, StackResource
from trizone.api.stacks.properties import POLICY_PROPERTIES, TARGET_PROPERTIES, conform
from trizone.api.stacks.provider import Provider, Site
from trizone.api.stacks.table_definition import by_name
from trizone.api.stacks.table_requests import ApiCall, Requests
from trizone.cluster.catalog.scaling_activities import LEFT_TARGETS
from trizone.dynamo.scaling import find_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, ScheduledAction

_IDENTITY: Final = ("ResourceId", "ScalableDimension", "ServiceNamespace")
_SUSPENSIONS: Final = ("DynamicScalingInSuspended", "DynamicScalingOutSuspended", "ScheduledScalingSuspended")


class TargetProvider(Provider):
    """The provider of AWS::ApplicationAutoScaling::ScalableTarget."""

    def define(self, properties: object, site: Site) -> Definition:
        definition: Definition = conform(TARGET_PROPERTIES, properties)
        definition.pop("RoleARN", None)  # AWS too uses the service-linked role
        actions = by_name(definition.pop("ScheduledActions", []), "ScheduledActionName", "ScheduledActions")
        _table_name(definition)  # validates the ResourceId
        return definition | {"ScheduledActions": {name: _with_times(each) for name, each in actions.items()}}

    def identify(self, logical_id: str, definition: Definition, new_id: str, site: Site) -> tuple[str, str]:
        return "|".join(_identity(definition).values()), site.table_id(_table_name(definition))

    def exists(self, resource: StackResource, site: Site) -> bool:
        # A target outlives its table. It then counts as missing, although `delete` still deregisters it.
        return bool(site.table_id(_table_name(resource.definition))) and _target(resource, site) is not None

    def replaces(self, old: StackResource, new: Definition) -> bool:
        return _identity(old.definition) != _identity(new)

    def observe(self, resource: StackResource, site: Site) -> Definition | None:
        live = _target(resource, site) if self.exists(resource, site) else None
        if live is None:
            return None
        known = {name for each in (resource.definition, *resource.earlier) for name in each["ScheduledActions"]}
        suspended = (live.scale_in_suspended, live.scale_out_suspended, live.schedule_suspended)
        return resource.definition | {
            "MinCapacity": live.minimum,
            "MaxCapacity": live.maximum,
            "SuspendedState": dict(zip(_SUSPENSIONS, suspended, strict=True)),
            "ScheduledActions": {each.name: _action(each) for each in live.actions if each.name in known},
        }

    def apply(self, resource: StackResource, site: Site) -> Requests:
        wanted = resource.definition
        is_missing = not self.exists(resource, site)
        members: dict[str, Any] = {}
        # Unchanged bounds are not sent, so that those which a scheduled action has set stay.
        if is_missing or resource.touches(lambda each: (each["MinCapacity"], each["MaxCapacity"])):
            members = {name: wanted[name] for name in ("MinCapacity", "MaxCapacity")}
        if is_missing or resource.touches(lambda each: each.get("SuspendedState")):
            members["SuspendedState"] = dict.fromkeys(_SUSPENSIONS, False) | wanted.get("SuspendedState", {})
        yield _request("RegisterScalableTarget", wanted, **members)
        actions = wanted["ScheduledActions"]
        # A changed action is deleted first, because a new version would inherit the members that it omits.
        old = {
            name
            for each in resource.earlier
            for name, was in each["ScheduledActions"].items()
            if was != actions.get(name)
        }
        for name in sorted(old):
            yield _request("DeleteScheduledAction", wanted, ScheduledActionName=name)
        for action in actions.values():
            yield _request("PutScheduledAction", wanted, **action)

    def delete(self, resource: StackResource, site: Site) -> Requests:
        if _target(resource, site) is not None:
            yield _request("DeregisterScalableTarget", resource.definition)


class PolicyProvider(Provider):
    """The provider of AWS::ApplicationAutoScaling::ScalingPolicy."""

    def define(self, properties: object, site: Site) -> Definition:
        definition: Definition = conform(POLICY_PROPERTIES, properties)
        if "ScalingTargetId" in definition:
            definition |= dict(zip(_IDENTITY, definition.pop("ScalingTargetId").split("|"), strict=False))
        if any(name not in definition for name in _IDENTITY):
            raise PropertyError("Give ScalingTargetId, or ResourceId, ScalableDimension and ServiceNamespace.")
        _table_name(definition)  # validates the ResourceId
        return definition

    def identify(self, logical_id: str, definition: Definition, new_id: str, site: Site) -> tuple[str, str]:
        target = (definition["ResourceId"], definition["ScalableDimension"])
        arn = names.policy_arn(site.region, site.account_id, *target, definition["PolicyName"])
        return arn, site.table_id(_table_name(definition))

    def exists(self, resource: StackResource, site: Site) -> bool:
        return bool(site.table_id(_table_name(resource.definition))) and _has_policy(resource, site)

    def replaces(self, old: StackResource, new: Definition) -> bool:
        return _identity(old.definition) != _identity(new) or old.definition["PolicyName"] != new["PolicyName"]

    def collides(self, old: Definition, new: Definition) -> bool:
        return _identity(old) == _identity(new)  # a target has only one policy, so the old one must be deleted first

    def observe(self, resource: StackResource, site: Site) -> Definition | None:
        live = _target(resource, site) if self.exists(resource, site) else None
        if live is None or live.policy is None:
            return None
        metric = {"PredefinedMetricSpecification": {"PredefinedMetricType": names.metric_name(live.dimension)}}
        configuration = {"TargetTrackingScalingPolicyConfiguration": metric | describe_configuration(live.policy)}
        return resource.definition | {"PolicyType": "TargetTrackingScaling", **configuration}

    def attribute(self, resource: StackResource, name: str, site: Site) -> str | None:
        return resource.physical_id if name in ("Ref", "Arn") else None

    def apply(self, resource: StackResource, site: Site) -> Requests:
        yield f"{names.PREFIX}PutScalingPolicy", resource.definition

    def delete(self, resource: StackResource, site: Site) -> Requests:
        if _has_policy(resource, site):
            yield _request("DeleteScalingPolicy", resource.definition, PolicyName=resource.definition["PolicyName"])


def _identity(definition: Definition) -> dict[str, str]:
    """Return the members that identify a scalable target."""
    return {name: definition[name] for name in _IDENTITY}


def _request(operation: str, definition: Definition, **members: object) -> ApiCall:
    return names.PREFIX + operation, {**_identity(definition), **members}


def _table_name(definition: Definition) -> str:
    """Return the name of the table in the ResourceId. Raises PropertyError if that is malformed."""
    if (parts := names.RESOURCE_ID.fullmatch(definition["ResourceId"])) is None:
        raise PropertyError("ResourceId must be table/NAME or table/NAME/index/NAME.", "ResourceId")
    return parts[1]


def _target(resource: StackResource, site: Site) -> ScalableTarget | None:
    """Return the registered target, which outlives its table or index. None if the name is now another table's."""
    name = _table_name(resource.definition)
    index = resource.definition["ResourceId"].partition("/index/")[2]
    is_read = "Read" in resource.definition["ScalableDimension"]
    dimension = ScalingDimension("Read", index, site.region) if is_read else ScalingDimension("Write", index)
    table = site.topology.table_named(name)
    if table is not None and table.table_id != resource.fixed_id:
        return None
    orphans = LEFT_TARGETS.get(site.topology.records, name) or ()  # of deleted tables and indexes
    target = find_target(table, dimension) if table else None
    return target or next((each for each in orphans if each.dimension == dimension), None)


def _has_policy(resource: StackResource, site: Site) -> bool:
    target = _target(resource, site)
    return target is not None and target.policy is not None and target.policy.name == resource.definition["PolicyName"]


def _action(live: ScheduledAction) -> dict[str, Any]:
    """Return a stored scheduled action in the form that a definition has."""
    bounds = _given({"MinCapacity": live.minimum, "MaxCapacity": live.maximum})
    times = {"Schedule": live.schedule, "Timezone": live.timezone or None, "StartTime": live.start, "EndTime": live.end}
    return {"ScheduledActionName": live.name, "ScalableTargetAction": bounds, **_given(times)}


def _given(members: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in members.items() if value is not None}


def _with_times(action: dict[str, Any]) -> dict[str, Any]:
    """Convert the action's ISO 8601 times to seconds since the epoch, in place, and return it."""
    for member in {"StartTime", "EndTime"} & action.keys():
        try:
            moment = datetime.fromisoformat(action[member])
        except ValueError:
            raise PropertyError(f"{member} must be a time such as 2030-01-31T08:00:00Z.", "ScheduledActions") from None
        action[member] = moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
    return action
