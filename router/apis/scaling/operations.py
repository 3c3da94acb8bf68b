"""The API of Application Auto Scaling: its implemented operations, and their permissions."""

from collections.abc import Iterator

from trizone.api.arns import Arns
from trizone.api.scaling.names import PREFIX, RESOURCE_ID, SERVICE, condition_values, target_arn
from trizone.api.shapes.model import model
from trizone.api.shapes.validation import compile_service
from trizone.router.access.permissions import request_tags
from trizone.router.apis.scaling import changes, listings
from trizone.router.apis.scaling.listings import Body
from trizone.router.apis.scaling.protocol import ResourceError, ScalingProtocol
from trizone.router.core.access_request import AccessRequest, Details
from trizone.router.core.api import Api, OperationSpec, deferred
from trizone.router.core.context import RequestContext

_TARGET = "AnyScaleFrontendService"
_HANDLERS = {
    "DeleteScalingPolicy": changes.delete_policy,
    "DeleteScheduledAction": changes.delete_scheduled_action,
    "DeregisterScalableTarget": changes.deregister_target,
    "DescribeScalableTargets": listings.describe_targets,
    "DescribeScalingActivities": listings.describe_activities,
    "DescribeScalingPolicies": listings.describe_policies,
    "DescribeScheduledActions": listings.describe_scheduled_actions,
    "ListTagsForResource": listings.list_tags,
    "PutScalingPolicy": changes.put_policy,
    "PutScheduledAction": changes.put_scheduled_action,
    "RegisterScalableTarget": changes.register_target,
    "TagResource": changes.tag_target,
    "UntagResource": changes.untag_target,
}


def _permissions(action: str, body: Body, arns: Arns) -> Iterator[AccessRequest]:
    """Yield the IAM permissions that a request needs.

    A target changes its table's capacity, so registering one also needs the permission to do that.
    """
    if action.startswith(f"{PREFIX}Describe"):
        yield AccessRequest(action, "*")
    elif "ResourceARN" in body:
        yield _on_target(action, body["ResourceARN"], request_tags(body))
    else:
        arn = target_arn(arns.region, arns.account_id, body["ResourceId"], body["ScalableDimension"])
        details = request_tags(body, condition_values(body["ServiceNamespace"], body["ScalableDimension"]))
        yield _on_target(action, arn, details)
        if body.get("Tags"):
            yield _on_target(f"{PREFIX}TagResource", arn, details)
        resource = RESOURCE_ID.fullmatch(body["ResourceId"])
        if resource is not None and action == f"{PREFIX}RegisterScalableTarget":
            # `resource[1]` is the table's name.
            yield AccessRequest("dynamodb:UpdateTable", arns.table(resource[1]), resource[1])
            yield AccessRequest("dynamodb:DescribeTable", arns.table(resource[1]), resource[1])


def _on_target(action: str, arn: str, details: Details) -> AccessRequest:
    """Return the permission for an action on a target.

    Finding the target's tags means a search of all tables. So that is left to `look_up`, for policies that need them.
    """
    access = AccessRequest(action, arn, details=details)

    async def with_tags(context: RequestContext) -> list[AccessRequest]:
        try:
            return [access._replace(tags=listings.target_by_arn(arn, context).target.tags)]
        except ResourceError:
            return [access]

    return access._replace(look_up=with_tags)


SCALING = Api(
    SERVICE,
    ScalingProtocol(_TARGET),
    compile_service(model(__package__)["services"][_TARGET], PREFIX),
    {name: OperationSpec(deferred(handler, refresh=True), _permissions) for name, handler in _HANDLERS.items()},
)
