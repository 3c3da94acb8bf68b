"""Turns Amplify's custom resources for tables into plain tables.

Source: the construct AmplifyDynamoDBTable and its table manager, in aws-amplify/amplify-category-api.
"""

from typing import Any, Final

from trizone.formats.templates import kinds
from trizone.formats.templates.document import LinedDict, members, place_of
from trizone.formats.templates.intrinsics import function_of

ATTRIBUTES: Final = {"TableName": "Ref", "TableArn": "Arn", "TableStreamArn": "StreamArn"}
"""The plain table's attribute for each one that Fn::GetAtt can read from an Amplify table."""
# The properties that only Amplify's table manager understands.
_FOR_THE_MANAGER: Final = (
    "ServiceToken", "ServiceTimeout", "AllowDestructiveGraphqlSchemaUpdates", "ReplaceTableUponGsiUpdate", "IsImported",
)  # fmt: skip
_SPELLINGS: Final = {each.lower(): each for each in ("SSESpecification", "SSEEnabled", "SSEType", "KMSMasterKeyId")}


def expand_amplify(resources: LinedDict) -> None:
    """Replace each of Amplify's tables in `resources`."""
    for name, written in resources.items():
        if members(written).get("Type") in kinds.AMPLIFY_TABLES:
            resource = LinedDict(written)
            properties = _capitalised(members(written.get("Properties")))
            for key in _FOR_THE_MANAGER:
                properties.pop(key, None)
            metadata = {**members(written.get("Metadata")), kinds.WRITTEN_TYPE: written["Type"]}
            resource.update(Type=kinds.TABLE, Properties=properties, Metadata=metadata)
            resources[name] = resource


def _capitalised(node: Any) -> Any:
    """Return a copy with the keys spelled as in CloudFormation, such as KeySchema for keySchema."""
    if isinstance(node, list):
        return [_capitalised(each) for each in node]
    # Leave calls of intrinsic functions alone, except Fn::If, whose branches may hold properties. "" means no call.
    if not isinstance(node, dict) or function_of(node) not in ("", "Fn::If"):
        return node
    result = LinedDict()
    for key, each in node.items():
        name = _SPELLINGS.get(key.lower(), key[:1].upper() + key[1:])
        result.put(name, _capitalised(each), place_of(node, key))
    return result
