"""The operations of Application Auto Scaling that change targets, policies and tags. Targets live in their table."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.scaling import capacity_owner, find_target, with_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, Table
from trizone.router.apis.scaling.listings import POLICY_TYPE, SUSPENSIONS, Body, policy_arn, target_by_arn
from trizone.router.context import RequestContext
from trizone.router.scaling import names
from trizone.router.scaling.settings import CONFIGURATION, bounded_target, with_policy
from trizone.router.tables.replicas import with_shared_changes
from trizone.router.tables.table_changes import change_table
from trizone.router.tables.tags import TAGS_MAX, tags_of


async def register_target(body: Body, context: RequestContext) -> Body:
    """RegisterScalableTarget. It also updates an existing target, but for its tags."""

    def register(table: Table, dimension: ScalingDimension) -> ScalableTarget:
        bounds = body.get("MinCapacity"), body.get("MaxCapacity")
        target = bounded_target(table, dimension, *bounds, context.clock.wall())
        if find_target(table, dimension) is None:
            target = _with_tags(target, body.get("Tags", {}))
        return replace(target, **{SUSPENSIONS[member]: on for member, on in body.get("SuspendedState", {}).items()})

    resource = body["ResourceId"]
    await _change(body, context, register, validation(f"DynamoDB table or index does not exist: {resource}"))
    arn = names.target_arn(context.region, context.account_id, resource, body["ScalableDimension"])
    return {"ScalableTargetARN": arn}


async def deregister_target(body: Body, context: RequestContext) -> Body:
    """DeregisterScalableTarget. The policy goes with the target."""
    await _change_existing(body, context, lambda _: None)
    return {}


async def put_policy(body: Body, context: RequestContext) -> Body:
    """PutScalingPolicy."""
    name, configuration = body["PolicyName"], body.get(CONFIGURATION)
    if body.get("PolicyType", POLICY_TYPE) != POLICY_TYPE or configuration is None:
        raise validation(f"DynamoDB supports only the policy type {POLICY_TYPE}, with a {CONFIGURATION}")

    def put(target: ScalableTarget) -> ScalableTarget:
        metric = names.metric_name(target.dimension)
        given = configuration.get("PredefinedMetricSpecification", {}).get("PredefinedMetricType")
        if given != metric or "CustomizedMetricSpecification" in configuration:
            raise validation(f"The dimension {body['ScalableDimension']} supports only the predefined metric {metric}")
        if target.policy is not None and target.policy.name != name:
            raise validation(f"Only one {POLICY_TYPE} policy for a given metric specification is allowed.")
        return with_policy(target, name, configuration, context.clock.wall())

    await _change_existing(body, context, put)
    return {"PolicyARN": policy_arn(body["ResourceId"], body["ScalableDimension"], name, context), "Alarms": []}


async def delete_policy(body: Body, context: RequestContext) -> Body:
    """DeleteScalingPolicy."""

    def delete(target: ScalableTarget) -> ScalableTarget:
        if target.policy is None or target.policy.name != body["PolicyName"]:
            raise _not_found(f"scaling policy named {body['PolicyName']} found", body)
        return replace(target, policy=None)

    await _change_existing(body, context, delete)
    return {}


async def tag_target(body: Body, context: RequestContext) -> Body:
    """TagResource."""
    named = target_by_arn(body["ResourceARN"], context).members()
    await _change_existing(named, context, lambda target: _with_tags(target, target.tags | body["Tags"]))
    return {}


async def untag_target(body: Body, context: RequestContext) -> Body:
    """UntagResource."""

    def untag(target: ScalableTarget) -> ScalableTarget:
        return replace(target, tags={key: value for key, value in target.tags.items() if key not in body["TagKeys"]})

    await _change_existing(target_by_arn(body["ResourceARN"], context).members(), context, untag)
    return {}


def _with_tags(target: ScalableTarget, tags: Mapping[str, str]) -> ScalableTarget:
    if len(tags) > TAGS_MAX:
        raise ApiError("TooManyTagsException", f"A scalable target can have at most {TAGS_MAX} tags")
    return replace(target, tags=tags_of([{"Key": key, "Value": value} for key, value in tags.items()]))


async def _change_existing(
    body: Body, context: RequestContext, modify: Callable[[ScalableTarget], ScalableTarget | None]
) -> None:
    missing = _not_found("scalable target registered", body)

    def existing(table: Table, dimension: ScalingDimension) -> ScalableTarget | None:
        if (target := find_target(table, dimension)) is None:
            raise missing
        return modify(target)

    await _change(body, context, existing, missing)


async def _change(
    body: Body,
    context: RequestContext,
    make: Callable[[Table, ScalingDimension], ScalableTarget | None],
    missing: ApiError,
) -> None:
    """Replace the target that the request names. Raises `missing` if its table or index does not exist."""
    name, dimension = _parse(body, context.region)

    async def find() -> Table:
        table = context.catalog.topology.table_named(name)
        if table is None or capacity_owner(table, dimension.index) is None:
            raise missing
        return table

    def change(table: Table) -> Table:
        return with_shared_changes(table, with_target(table, dimension, make(table, dimension)), context.clock.wall())

    await change_table(find, change, context)


def _parse(body: Body, region: str) -> tuple[str, ScalingDimension]:
    resource = names.RESOURCE_ID.fullmatch(body["ResourceId"])
    if resource is not None and body["ServiceNamespace"] == names.NAMESPACE:
        index = resource[2] or ""
        for dimension in (ScalingDimension("Read", index, region), ScalingDimension("Write", index)):
            if names.dimension_name(dimension) == body["ScalableDimension"]:
                return resource[1], dimension
    raise validation("Unsupported service namespace, resource type or scalable dimension")


def _not_found(what: str, body: Body) -> ApiError:
    return ApiError(
        "ObjectNotFoundException",
        f"No {what} for service namespace: {body['ServiceNamespace']}, resource ID: {body['ResourceId']}, "
        f"scalable dimension: {body['ScalableDimension']}",
    )
