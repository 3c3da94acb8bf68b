"""The types of resources that mean something here."""

from __future__ import annotations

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
