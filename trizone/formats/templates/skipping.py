"""Warns of a template's resources that Trizone does not deploy, but that would affect a table or its stream."""

from trizone.formats.templates import kinds
from trizone.formats.templates.document import members
from trizone.formats.templates.names import StackNames


def skipped_effect(names: StackNames, logical_id: str) -> str:
    """Return a warning for a resource that reads a stream, or may make, change or fill a table. Else return ""."""
    resource = names.resources[logical_id]
    kind = resource["Type"]
    properties = members(resource.get("Properties"))
    source = f"{properties.get('Source')} {properties.get('SourceParameters')}"
    if kind == kinds.PIPE and any(word in source for word in ("DynamoDBStream", "StreamArn", ":dynamodb:")):
        return "The pipe is not run, so nothing reads its stream; attach a handler with `trizone trigger run`."
    if kind.startswith(("Custom::", "AWS::CloudFormation::CustomResource")) and kinds.touches_tables(resource):
        return (
            "The custom resource is not run, and may make, change or fill a table; "
            "run its code against the endpoint, or load its items with `trizone table import`."
        )
    return ""
