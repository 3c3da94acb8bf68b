"""Turns SAM's simple tables and DynamoDB events into plain resources, as SAM's translator does.

A `LinedDict` is a dict that remembers each key's file and line, for errors. `function_of` tells whether a value is a
call of an intrinsic function, which is evaluated later. `work` is a budget that stops templates which expand too far.
"""

from typing import Any, Final

from trizone.formats.templates import kinds
from trizone.formats.templates.document import LinedDict, listed, members, place_of
from trizone.formats.templates.errors import TemplateError, TemplatePath, WorkAllowance
from trizone.formats.templates.intrinsics import function_of

_KEY_TYPES: Final = {"String": "S", "Number": "N", "Binary": "B"}
_TABLE_MEMBERS: Final = ("TableName", "ProvisionedThroughput", "SSESpecification", "PointInTimeRecoverySpecification")
_STREAM_EVENTS: Final = ("DynamoDB", "Kinesis", "MSK")
_INHERITED: Final = ("Condition", "DeletionPolicy", "UpdateReplacePolicy")


def expand_sam(template: dict[str, Any], work: WorkAllowance) -> LinedDict:
    """Return a copy of the template with a table for each simple table, and a mapping for each DynamoDB event.

    Functions keep their type, gain their `Globals` and lose their events. `Transform` need not be declared.
    """
    written = template["Resources"]
    resources = LinedDict(written)
    for name, resource in written.items():
        path = ("Resources", name)
        kind = members(resource).get("Type")
        if kind not in (kinds.SIMPLE_TABLE, kinds.SAM_FUNCTION):
            continue
        resource = with_globals(resource, template, path, work)
        resources[name] = resource
        properties = resource["Properties"]
        if kind == kinds.SIMPLE_TABLE:
            resource.update(Type=kinds.TABLE, Properties=_table(properties, (*path, "Properties")))
            continue
        events = members(properties.pop("Events", None))
        for event_name, event in events.items():
            here = (*path, "Properties", "Events", event_name)
            source = members(event).get("Type")
            if source not in _STREAM_EVENTS and "Stream" in members(members(event).get("Properties")):
                raise TemplateError(f"The type of an event with a Stream is one of {', '.join(_STREAM_EVENTS)}.", here)
            if source == "DynamoDB":
                work.spend(here, characters=len(name) + len(str([resource.get(key) for key in _INHERITED])))
                if name + event_name in resources:
                    raise TemplateError(f"The event needs the logical id {name}{event_name}, which is taken.", here)
                resources.put(name + event_name, _mapping(name, resource, event, here), place_of(events, event_name))
    result = LinedDict(template)
    result["Resources"] = resources
    return result


def with_globals(
    written: dict[str, Any], template: dict[str, Any], path: TemplatePath, work: WorkAllowance
) -> LinedDict:
    """Return a copy of a function or simple table, with the template's `Globals` in its properties."""
    resource = LinedDict(written)
    section = resource["Type"].rpartition(":")[2]  # Function or SimpleTable
    defaults = members(members(template.get("Globals")).get(section))
    work.spend(path, len(defaults), len(str(defaults)))
    if ignored := set(map(str, listed(resource.get("IgnoreGlobals")))):
        defaults = {key: each for key, each in defaults.items() if not ignored & {key, "*"}}
    own = resource.get("Properties") or {}
    if not isinstance(own, dict):
        raise TemplateError("Properties must be a mapping.", (*path, "Properties"))
    resource["Properties"] = LinedDict(merged(defaults, own, work))
    return resource


def merged(shared: Any, own: Any, work: WorkAllowance) -> Any:
    """Combine a value of `Globals` with a resource's own: merge mappings, join lists, and otherwise take `own`."""
    if isinstance(shared, list) and isinstance(own, list):
        work.spend((), len(shared))
        return [*shared, *own]
    if not isinstance(shared, dict) or not isinstance(own, dict) or function_of(shared) or function_of(own):
        return own
    work.spend((), len(shared))
    result = LinedDict(shared)
    for key, value in own.items():
        result.put(key, merged(shared.get(key), value, work), place_of(own, key))
    return result


def _table(properties: LinedDict, path: TemplatePath) -> LinedDict:
    """Convert a simple table's properties to those of AWS::DynamoDB::Table."""
    table = LinedDict(properties)
    key = table.pop("PrimaryKey", None) or {"Name": "id", "Type": "String"}
    tags = table.pop("Tags", None)
    if odd := [name for name in table if name not in (*_TABLE_MEMBERS, "Fn::Transform")]:
        raise TemplateError(f"A SimpleTable has no property {odd[0]}; use {kinds.TABLE}.", (*path, odd[0]))
    kind = members(key).get("Type")
    if not members(key).get("Name") or not (function_of(kind) or (isinstance(kind, str) and kind in _KEY_TYPES)):
        raise TemplateError("PrimaryKey needs a Name, and a Type of String, Number or Binary.", (*path, "PrimaryKey"))
    place = place_of(properties, "PrimaryKey")
    kind = _KEY_TYPES[kind] if isinstance(kind, str) else kind
    table.put("AttributeDefinitions", [{"AttributeName": key["Name"], "AttributeType": kind}], place)
    table.put("KeySchema", [{"AttributeName": key["Name"], "KeyType": "HASH"}], place)
    if not table.get("ProvisionedThroughput"):
        table["BillingMode"] = "PAY_PER_REQUEST"
    if tags:
        if not isinstance(tags, dict):
            raise TemplateError("The tags of a SimpleTable are a mapping of keys to values.", (*path, "Tags"))
        table["Tags"] = [{"Key": name, "Value": "" if value is None else value} for name, value in tags.items()]
    return table


def _mapping(function: str, resource: LinedDict, event: dict[str, Any], path: TemplatePath) -> dict[str, Any]:
    """Return the event source mapping for a DynamoDB event. `function` is the logical id of `resource`."""
    properties = LinedDict(members(event.get("Properties")))
    for required in ("Stream", "StartingPosition"):
        if not properties.get(required):
            raise TemplateError(f"A DynamoDB event needs the property {required}.", path)
    properties.put("EventSourceArn", properties.pop("Stream"), place_of(properties, "Stream"))
    properties["FunctionName"] = {
        "Ref": f"{function}.Alias" if resource["Properties"].get("AutoPublishAlias") else function
    }
    if failure := members(members(properties.get("DestinationConfig")).get("OnFailure")):
        # Without a destination, SAM makes a queue or a topic of the given type. Trizone drops the setting instead.
        properties["DestinationConfig"] = {"OnFailure": {"Destination": failure.get("Destination")}}
        if not failure.get("Destination"):
            del properties["DestinationConfig"]
    mapping: dict[str, Any] = {"Type": kinds.MAPPING}
    if origin := kinds.origin(resource):  # the function is from a nested stack, so mark its mapping likewise
        mapping["Metadata"] = origin
    mapping["Properties"] = properties
    return mapping | {key: resource[key] for key in _INHERITED if key in resource}
