"""The operations that describe stacks, change sets and templates. All raise ApiError.

Members that are None are left out of the XML. `hide_in_value` masks the values of NoEcho parameters. A stack's
`generation` counts its operations, and a change set is valid only for the generation in which it was made. Members that
AWS lacks, such as Skipped, Loss and AtRisk, are for Trizone's own client.
"""

from datetime import UTC, datetime
from typing import Any, Final

import orjson

from trizone.api.stacks.model import (
    MASK,
    REASON_LENGTH_MAX,
    ChangeSet,
    ResourceChange,
    Stack,
    StackInput,
    StackPlan,
    StackResource,
)
from trizone.dynamo.errors import validation
from trizone.formats.templates.document import TemplateDocument, members
from trizone.formats.templates.parameters import as_text, declared_parameters
from trizone.formats.templates.stack import TemplateError, parse, transforms
from trizone.router.apis.cloudformation.request import Body, StackRequest, template_error
from trizone.router.stacks.calls import in_turn

PAGE: Final = 100
NO_CHANGES: Final = (
    "The submitted information didn't contain changes. Submit different information to create a change set."
)
_ATTRIBUTES: Final = ("DeletionPolicy", "UpdateReplacePolicy", "Tags")
_RECREATION: Final = {
    **dict.fromkeys(("TableName", "KeySchema", "LocalSecondaryIndexes", "Region", "EventSourceArn"), "Always"),
    **dict.fromkeys(
        ("StartingPosition", "ResourceId", "ScalableDimension", "ServiceNamespace", "PolicyName"), "Always"
    ),
    "AttributeDefinitions": "Conditionally",
}
"""The properties for which a resource is replaced."""


async def describe_stacks(request: StackRequest) -> Body:
    """DescribeStacks."""
    stacks = [await request.stack()] if "StackName" in request.body else await request.store.all()
    page, following = _page(request, stacks)
    return {"Stacks": [_stack(each) for each in page], **following}


async def list_stacks(request: StackRequest) -> Body:
    """ListStacks."""
    wanted, stacks = request.body.get("StackStatusFilter"), (*await request.store.all(), *await request.store.deleted())
    page, following = _page(request, [each for each in stacks if not wanted or each.status in wanted])
    summaries = [_summary(each) | {"TemplateDescription": each.input.description or None} for each in page]
    return {"StackSummaries": summaries, **following}


async def list_exports(request: StackRequest) -> Body:
    """ListExports."""
    exports = [
        {
            "ExportingStackId": stack.id,
            "Name": stack.input.hide_in_value(each.export),
            "Value": stack.input.hide_in_value(each.value),
        }
        for stack in await request.store.all()
        for each in stack.outputs
        if each.export
    ]
    page, following = _page(request, exports)
    return {"Exports": page, **following}


async def describe_stack_events(request: StackRequest) -> Body:
    """DescribeStackEvents, newest first. The token is an event's number, which later events do not shift."""
    stack = await request.stack()
    # Without a NextToken the position is 0, and every event passes.
    events = [each for each in reversed(stack.events) if each.number < (_position(request) or each.number + 1)]
    shown = [
        {
            **_names(stack),
            # The stack's ARN ends in its UUID.
            "EventId": f"{stack.id[-36:]}-{each.number}",
            "LogicalResourceId": each.logical_id,
            "PhysicalResourceId": each.physical_id,
            "ResourceType": each.type,
            "Timestamp": _time(each.time),
            "ResourceStatus": each.status,
            "ResourceStatusReason": each.reason or None,
            "ClientRequestToken": each.token or None,
        }
        for each in events[:PAGE]
    ]
    return {"StackEvents": shown, "NextToken": str(events[PAGE - 1].number) if events[PAGE:] else None}


async def describe_stack_resource(request: StackRequest) -> Body:
    """DescribeStackResource."""
    stack, name = await request.stack(), request.body["LogicalResourceId"]
    if name not in stack.resources:
        raise validation(f"Resource {name} does not exist for stack {stack.name}")
    return {"StackResourceDetail": _names(stack) | _resource(stack, stack.resources[name])}


async def describe_stack_resources(request: StackRequest) -> Body:
    """DescribeStackResources."""
    stack, name = await request.stack(), request.body.get("LogicalResourceId")
    found = [each for each in stack.resources.values() if name in (None, each.logical_id)]
    return {"StackResources": [_names(stack) | _resource(stack, each, "Timestamp") for each in found]}


async def list_stack_resources(request: StackRequest) -> Body:
    """ListStackResources."""
    stack = await request.stack()
    page, following = _page(request, list(stack.resources.values()))
    return {"StackResourceSummaries": [_resource(stack, each) for each in page], **following}


async def describe_change_set(request: StackRequest) -> Body:
    """DescribeChangeSet, on one page."""
    stack, change_set = await request.change_set()
    plan = change_set.plan
    return {
        **_change_set(stack, change_set),
        **_input(change_set.input),
        "OnStackFailure": change_set.on_failure or None,
        "Changes": [{"Type": "Resource", "ResourceChange": _change(each)} for each in plan.changes],
        "Skipped": _skipped(plan.skipped),
        "Warnings": plan.warnings,
        "Lacking": plan.lacking,
        "Loss": plan.loss,
        "AtRisk": plan.at_risk,
    }


async def list_change_sets(request: StackRequest) -> Body:
    """ListChangeSets. As on AWS, an operation on the stack ends all that were made before it."""
    stack = await request.stack()
    found = [each for each in await request.store.change_sets(stack) if each.generation == stack.generation]
    return {"Summaries": [_change_set(stack, each) for each in found]}


def execution_status(stack: Stack, change_set: ChangeSet) -> str:
    """A change set's ExecutionStatus."""
    if stack.change_set == change_set.id:
        has_succeeded = stack.status in ("CREATE_COMPLETE", "UPDATE_COMPLETE")
        return "EXECUTE_IN_PROGRESS" if stack.is_busy else "EXECUTE_COMPLETE" if has_succeeded else "EXECUTE_FAILED"
    if change_set.plan.is_empty:
        return "UNAVAILABLE"
    return "AVAILABLE" if change_set.generation == stack.generation else "OBSOLETE"


async def get_template(request: StackRequest) -> Body:
    """GetTemplate. Both stages give the template as it was sent."""
    owner = (await request.change_set())[1] if "ChangeSetName" in request.body else await request.stack()
    return {"TemplateBody": owner.input.template, "StagesAvailable": ["Original"]}


async def get_template_summary(request: StackRequest) -> Body:
    """GetTemplateSummary and ValidateTemplate, which evaluate nothing."""
    if ("TemplateBody" in request.body) == ("StackName" in request.body):
        raise validation("Give either TemplateBody or StackName.")
    stored = (await request.stack()).input.template if "StackName" in request.body else None
    if stored == "":
        raise validation(f"The stack {request.name} has no template in its current state.")
    text = stored or await request.template()
    place = {"Region": request.context.region, "AccountId": request.context.account_id}  # for Serverless's variables
    try:
        return await in_turn(lambda: _template_summary(parse(text))) | place
    except TemplateError as error:
        raise template_error(error, StackInput()) from None


def _template_summary(document: TemplateDocument) -> Body:
    data = members(document.data)
    if not (resources := members(data.get("Resources"))):
        raise TemplateError("Template format error: At least one Resources member must be defined.")
    parameters = [
        {
            "ParameterKey": name,
            "ParameterType": each.type,
            "DefaultValue": MASK if each.no_echo and each.default else each.default,
            "NoEcho": each.no_echo,
            "Description": each.description or None,
        }
        for name, each in declared_parameters(document).items()
    ]
    types = {kind for each in resources.values() if isinstance(kind := members(each).get("Type"), str)}
    return {
        "Parameters": parameters,
        "Description": as_text(data.get("Description") or "") or None,
        "ResourceTypes": sorted(types),
        "Version": "2010-09-09",
        "DeclaredTransforms": transforms(document),
    }


def _names(stack: Stack) -> Body:
    return {"StackId": stack.id, "StackName": stack.name}


def _summary(stack: Stack) -> Body:
    return {
        **_names(stack),
        "CreationTime": _time(stack.created),
        "LastUpdatedTime": _time(stack.updated) if stack.generation > 1 else None,
        "DeletionTime": _time(stack.updated) if stack.status == "DELETE_COMPLETE" else None,
        "StackStatus": stack.status,
        "StackStatusReason": stack.reason or None,
    }


def _stack(stack: Stack) -> Body:
    hide = stack.input.hide_in_value
    outputs = [
        {
            "OutputKey": each.key,
            "OutputValue": hide(each.value),
            "Description": each.description or None,
            "ExportName": hide(each.export) or None,
        }
        for each in stack.outputs
    ]
    return {
        **_summary(stack),
        **_input(stack.input),
        "Description": stack.input.description or None,
        "ChangeSetId": stack.change_set or None,
        "DisableRollback": stack.disable_rollback,
        "EnableTerminationProtection": stack.is_protected,
        "Outputs": outputs or None,
        "Skipped": _skipped(stack.skipped),
    }


def _input(given: StackInput) -> Body:
    parameters = [
        {"ParameterKey": key, "ParameterValue": MASK if key in given.hidden else value}
        for key, value in given.parameters.items()
    ]
    return {
        "Parameters": parameters or None,
        "Capabilities": given.capabilities,
        "NotificationARNs": [],
        "Tags": [{"Key": key, "Value": value} for key, value in given.tags.items()],
    }


def _skipped(types: dict[str, str]) -> list[Body]:
    return [{"LogicalResourceId": name, "ResourceType": kind} for name, kind in types.items()]


def _resource(stack: Stack, resource: StackResource, time: str = "LastUpdatedTimestamp") -> Body:
    return {
        "LogicalResourceId": resource.logical_id,
        "PhysicalResourceId": stack.input.hide_in_value(resource.physical_id),
        "ResourceType": resource.type,
        "ResourceStatus": resource.status,
        "ResourceStatusReason": resource.reason or None,
        time: _time(resource.updated),
    }


def _change_set(stack: Stack, change_set: ChangeSet) -> Body:
    return {
        **_names(stack),
        "ChangeSetId": change_set.id,
        "ChangeSetName": change_set.name,
        "Description": change_set.description or None,
        "CreationTime": _time(change_set.created),
        "ExecutionStatus": execution_status(stack, change_set),
        "Status": "FAILED" if change_set.plan.is_empty else "CREATE_COMPLETE",
        "StatusReason": NO_CHANGES if change_set.plan.is_empty else _irreversible(change_set.plan),
    }


def _irreversible(plan: StackPlan) -> str | None:
    """Return the sentences for a change set's StatusReason, since AWS's clients drop Trizone's own members."""
    sentences = [*plan.irreversible, *filter(None, [plan.loss])]
    return " ".join(("These changes cannot be undone.", *sentences))[:REASON_LENGTH_MAX] if sentences else None


def _change(change: ResourceChange) -> Body:
    targets = [
        ({"Attribute": name} if name in _ATTRIBUTES else {"Attribute": "Properties", "Name": name})
        | {"RequiresRecreation": _RECREATION.get(name, "Never") if change.replaces else "Never"}
        for name in change.properties
    ]
    fate = "Retain" if change.retains else "Delete"
    return {
        "Action": "Import" if change.adopted_id and change.action == "Add" else change.action,
        "LogicalResourceId": change.logical_id,
        "PhysicalResourceId": change.physical_id or None,
        "ResourceType": change.type,
        "Replacement": str(change.replaces) if change.action == "Modify" else None,
        "PolicyAction": f"ReplaceAnd{fate}" if change.replaces else fate if change.action == "Remove" else None,
        "Scope": sorted({each["Attribute"] for each in targets}),
        "Details": [{"Target": each, "Evaluation": "Static", "ChangeSource": "DirectModification"} for each in targets],
        "DeletesTable": change.deletes_table,
        "HasItems": change.has_items,
        "DeletedRegions": change.deleted_regions,
        "Error": {"Reason": change.error, "Path": orjson.dumps(change.path).decode()} if change.error else None,
    }


def _position(request: StackRequest) -> int:
    """Return the number in the request's NextToken, or 0 if it has none."""
    token = request.body.get("NextToken", "0")
    if not (token.isascii() and token.isdigit()):
        raise validation("The NextToken is not valid.")
    return int(token)


def _page(request: StackRequest, entries: list[Any]) -> tuple[list[Any], Body]:
    """Return the requested page of the entries, and the response's NextToken member."""
    end = _position(request) + PAGE
    return entries[end - PAGE : end], {"NextToken": str(end) if entries[end:] else None}


def _time(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")
