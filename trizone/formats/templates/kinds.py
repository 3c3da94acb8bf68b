"""The CloudFormation resource types that Trizone knows. It deploys the `SUPPORTED` ones, and skips the rest.

Also defines the marks: the `trizone:` keys that loading adds to a resource's Metadata, to record where it came from.
"""

import re
from difflib import get_close_matches
from functools import lru_cache
from typing import Any, Final

from trizone.formats.templates.document import members

TABLE: Final = "AWS::DynamoDB::Table"
GLOBAL_TABLE: Final = "AWS::DynamoDB::GlobalTable"
REPLICA: Final = "Custom::DynamoDBReplica"
TARGET: Final = "AWS::ApplicationAutoScaling::ScalableTarget"
POLICY: Final = "AWS::ApplicationAutoScaling::ScalingPolicy"
MAPPING: Final = "AWS::Lambda::EventSourceMapping"
SUPPORTED: Final = (TABLE, GLOBAL_TABLE, REPLICA, TARGET, POLICY, MAPPING)

SIMPLE_TABLE: Final = "AWS::Serverless::SimpleTable"
SAM_FUNCTION: Final = "AWS::Serverless::Function"
FUNCTION: Final = "AWS::Lambda::Function"
FUNCTIONS: Final = (FUNCTION, SAM_FUNCTION)
ALIAS: Final = "AWS::Lambda::Alias"
VERSION: Final = "AWS::Lambda::Version"
NESTED_STACKS: Final = ("AWS::CloudFormation::Stack", "AWS::Serverless::Application")
AMPLIFY_TABLES: Final = ("Custom::AmplifyDynamoDBTable", "Custom::ImportedAmplifyDynamoDBTable")
ALL_TABLES: Final = (TABLE, GLOBAL_TABLE, SIMPLE_TABLE, *AMPLIFY_TABLES)
PIPE: Final = "AWS::Pipes::Pipe"
REPLICA_PROVIDER: Final = "dynamodbReplicaProvider"
"""A part of the logical id of CDK's nested stack for the type REPLICA. It has only functions."""
DATA_SUFFIXES: Final = (".yml", ".yaml", ".json", ".template")

PATH: Final = "trizone:path"
"""In the Metadata of a nested resource, and in a nested export: its own name after those of the stacks around it."""
FOLDER: Final = "trizone:folder"
"""In the Metadata of a nested resource: its template's folder, from that of the top template."""
WRITTEN_TYPE: Final = "trizone:type"
"""In the Metadata of one of Amplify's tables: its type before it was converted to a plain table."""
UNREAD: Final = "trizone:unread"
"""In the Metadata of a nested stack: why it was not read, or "" if the user does without it."""

# What a resource may have besides its type, in CloudFormation or SAM.
ATTRIBUTES: Final = frozenset({
    "Properties", "Condition", "DependsOn", "DeletionPolicy", "UpdateReplacePolicy", "Metadata", "CreationPolicy",
    "UpdatePolicy", "Description", "Version", "Connectors", "IgnoreGlobals",
})  # fmt: skip

_SPELLINGS: Final = {each.lower(): each for each in (*SUPPORTED, SIMPLE_TABLE)}
_TABLES: Final = [each.lower() for each in (TABLE, GLOBAL_TABLE, SIMPLE_TABLE)]


def origin(resource: object) -> dict[str, Any]:
    """Return the marks of a resource from a nested stack or from Amplify. Others have none."""
    metadata = members(members(resource).get("Metadata"))
    return {key: metadata[key] for key in (PATH, FOLDER, WRITTEN_TYPE) if key in metadata}


def nested_prefix(logical_id: str) -> str:
    """Return the prefix for the logical ids of a nested stack's resources: the stack's own id, without CDK's suffix.

    For example, CDK's "DataNestedStackDataNestedStackResource1A2B3C4D" gives "Data".
    """
    if suffix := re.search("NestedStackResource[0-9A-F]{8}$", logical_id[:256]):
        # What is left is <scope><name>NestedStack<name>. The name may itself contain "NestedStack", so find the
        # occurrence that has the same text before and after it.
        path = logical_id[: suffix.start()]
        for word in re.finditer("NestedStack(?=.)", path):
            if path[: word.start()].endswith(path[word.end() :]):
                return path[: word.start()]
    return logical_id


def touches_tables(resource: dict[str, Any]) -> bool:
    """Return whether a custom resource appears to make, change or fill a table."""
    text = f"{resource.get('Type')} {resource.get('Properties')}"
    return bool(re.search(r"(?i)dynamo|keyschema|'table(name|arn)?'", text))


@lru_cache(maxsize=256)
def misspelt(kind: str) -> str | None:
    """Return the known type of which `kind` is a misspelling, or None.

    If a misspelt table were merely skipped, an update would delete it.
    """
    text = kind.lower().strip(" .")
    similar = get_close_matches(text, _TABLES, n=1, cutoff=0.9)
    return _SPELLINGS.get(similar[0] if similar else text)
