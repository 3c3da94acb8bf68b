"""Implements Lambda's operations on event source mappings, which send a table's stream to a function.

A mapping is a record in the catalog, and its progress is in an internal table. All operations raise ApiError.
"""

from functools import partial
from typing import Final

from trizone.api import mapping_options as options
from trizone.api.arns import Arns
from trizone.api.mapping_options import Body
from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.dynamo.errors import ApiError, invalid_parameter
from trizone.dynamo.reasons import Reason
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress
from trizone.router.apis.lambda_.permissions import JUDGED_AS, on_mappings
from trizone.router.core.api import Handler, OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan
from trizone.router.triggers import mappings, status

PAGE_MAX: Final = 100
"""As on Lambda, whatever MaxItems says."""


def spec_of(name: str) -> OperationSpec:
    """The operation with this name."""
    # Trizone's own operations have no IAM action, and need that of another operation.
    actions = (JUDGED_AS[name],) if name in JUDGED_AS else ()
    return OperationSpec(partial(_plan, _HANDLERS[name]), on_mappings, actions=actions)


def _plan(handler: Handler, body: Body, context: RequestContext) -> Plan:
    """Return a plan that refreshes the catalog and then runs the handler.

    A caller who is subject to policies was authorized by the catalog as it is now. So a mapping that is unknown now is
    denied, and the gateway authorizes the request again if a newer catalog has it.
    """
    if ("UUID" in body or "Resource" in body) and _is_under_policies(context):
        _named(body, context)  # the permissions come from this catalog, so a later one must not add the mapping
    return deferred(handler, refresh=True)(body, context)


def _is_under_policies(context: RequestContext) -> bool:
    account = context.caller.account if context.caller else None
    return context.settings.auth == "enforce" and not (account and account.admin)


async def _create(body: Body, context: RequestContext) -> Body:
    mapping = options.new_mapping(body, context.new_id(), _arns(context))
    try:
        mapping = await mappings.create(mapping, context)
    except ApiError as error:
        if error.type == "ResourceNotFoundException":
            raise invalid_parameter(f"Stream not found: {mapping.stream_arn}", Reason.NOT_IN_CATALOG) from None
        raise
    return options.describe_mapping(
        mapping, _arns(context), status.last_result(mapping, MappingProgress(), context), "Creating"
    )


async def _get(body: Body, context: RequestContext) -> Body:
    return (await _shown([_named(body, context)], context))[0]


async def _list(body: Body, context: RequestContext) -> Body:
    function = options.function_arn(body["FunctionName"], _arns(context)) if "FunctionName" in body else None
    found = [
        mapping
        for uuid, mapping in sorted(MAPPINGS.all(context.catalog.topology.records).items())
        if uuid > body.get("Marker", "")
        and function in (None, mapping.function_arn)
        and body.get("EventSourceArn") in (None, mapping.stream_arn)
    ]
    page = found[: _page_size(body)]
    following = {"NextMarker": page[-1].uuid} if len(page) < len(found) else {}
    return {"EventSourceMappings": await _shown(page, context), **following}


async def _update(body: Body, context: RequestContext) -> Body:
    before = _named(body, context)
    mapping = await mappings.update(before.uuid, partial(options.with_options, body=body, arns=_arns(context)), context)
    state = "Updating" if mapping.enabled == before.enabled else "Enabling" if mapping.enabled else "Disabling"
    return (await _shown([mapping], context, state))[0]


async def _delete(body: Body, context: RequestContext) -> Body:
    mapping = _named(body, context)
    (shown,) = await _shown([mapping], context, "Deleting")
    await mappings.delete(mapping.uuid, context)
    return shown


async def _status(body: Body, context: RequestContext) -> Body:
    mapping = _named(body, context)
    progress = await ProgressTable(context, mapping.uuid).load() or MappingProgress()
    return {
        "LagSeconds": await status.lag_s(mapping, progress, context),
        "Owner": progress.owner,
        "OwnerIsAlive": status.has_live_owner(progress, context),
        "LastError": progress.error,
        "LastErrorTime": progress.error_ms / 1000 or None,
        "RecordsHandled": progress.handled,
        "RecordsDropped": progress.dropped,
    }


async def _failures(body: Body, context: RequestContext) -> Body:
    mapping, size = _named(body, context), _page_size(body)
    found = await ProgressTable(context, mapping.uuid).failures(size + 1, body.get("Marker", ""))
    following = {"NextMarker": found[size - 1].id} if len(found) > size else {}
    return {"Failures": [each.shown(mapping) for each in found[:size]], **following}


async def _list_tags(body: Body, context: RequestContext) -> Body:
    return {"Tags": dict(_named(body, context).tags)}


async def _change_tags(body: Body, context: RequestContext) -> Body:
    change = partial(options.with_tags, added=body.get("Tags", {}), removed=tuple(body.get("TagKeys", ())))
    await mappings.update(_named(body, context).uuid, change, context)
    return {}


async def _shown(page: list[EventSourceMapping], context: RequestContext, state: str = "") -> list[Body]:
    """Describe the mappings. A `state` such as "Deleting" is shown in place of their own."""
    results, arns = await status.last_results(page, context), _arns(context)
    return [
        options.describe_mapping(mapping, arns, result, state) for mapping, result in zip(page, results, strict=True)
    ]


def _named(body: Body, context: RequestContext) -> EventSourceMapping:
    """Return the mapping that the request names by UUID or ARN. Raises ApiError if the catalog lacks it."""
    return mappings.existing(MAPPINGS.get(context.catalog.topology.records, options.named_uuid(body, _arns(context))))


def _page_size(body: Body) -> int:
    return int(min(body.get("MaxItems", PAGE_MAX), PAGE_MAX))


def _arns(context: RequestContext) -> Arns:
    return Arns(context.region, context.account_id)


_HANDLERS: Final[dict[str, Handler]] = {
    "CreateEventSourceMapping": _create,
    "ListEventSourceMappings": _list,
    "GetEventSourceMapping": _get,
    "UpdateEventSourceMapping": _update,
    "DeleteEventSourceMapping": _delete,
    "GetEventSourceMappingStatus": _status,
    "ListEventSourceMappingFailures": _failures,
    "ListTags": _list_tags,
    "TagResource": _change_tags,
    "UntagResource": _change_tags,
}
