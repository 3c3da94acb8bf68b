"""The types of resources that mean something here."""

from __future__ import annotations

from difflib import get_close_matches
from functools import lru_cache
from typing import Final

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

# What a resource may have besides its type, in CloudFormation or SAM.
ATTRIBUTES: Final = frozenset({
    "Properties", "Condition", "DependsOn", "DeletionPolicy", "UpdateReplacePolicy", "Metadata", "CreationPolicy",
    "UpdatePolicy", "Description", "Version", "Connectors", "IgnoreGlobals",
})  # fmt: skip

_SPELLINGS: Final = {each.lower(): each for each in (*SUPPORTED, SIMPLE_TABLE)}
_TABLES: Final = [each.lower() for each in (TABLE, GLOBAL_TABLE, SIMPLE_TABLE)]


@lru_cache(maxsize=256)
def misspelt(kind: str) -> str | None:
    """The type that an unsupported one stands for. Skipped, a misspelt table would be deleted by an update."""
    text = kind.lower().strip(" .")
    return _SPELLINGS.get(next(iter(get_close_matches(text, _TABLES, 1, 0.9)), text))
