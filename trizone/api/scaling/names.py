"""Builds the names and ARNs that Application Auto Scaling uses for its operations, targets and policies.

A *dimension* is what one scalable target adjusts: the read or write capacity of a table or of one of its indexes.
"""

import re
from hashlib import blake2b
from typing import Final
from uuid import UUID

from trizone.dynamo.table import ScalingDimension

SERVICE: Final = "application-autoscaling"
"""The name in signatures, ARNs and policy actions."""
PREFIX: Final = f"{SERVICE}:"
"""Starts the router's names of its operations, because DynamoDB has a TagResource too."""
NAMESPACE: Final = "dynamodb"
RESOURCE_ID: Final = re.compile(r"table/([a-zA-Z0-9_.-]{3,255})(?:/index/([a-zA-Z0-9_.-]{3,255}))?")
ROLE: Final = "AWSServiceRoleForApplicationAutoScaling_DynamoDBTable"


def resource_id(table: str, dimension: ScalingDimension) -> str:
    """Return the ResourceId of the dimension's table or index."""
    return f"table/{table}/index/{dimension.index}" if dimension.index else f"table/{table}"


def dimension_name(dimension: ScalingDimension) -> str:
    """Return the ScalableDimension, such as "dynamodb:table:ReadCapacityUnits"."""
    return f"{NAMESPACE}:{'index' if dimension.index else 'table'}:{dimension.direction}CapacityUnits"


def condition_values(namespace: str, dimension: str) -> dict[str, str]:
    """Return the values of IAM condition keys for a request that names a target."""
    return {f"{PREFIX}service-namespace": namespace, f"{PREFIX}scalable-dimension": dimension}


def metric_name(dimension: ScalingDimension) -> str:
    """Return the dimension's PredefinedMetricType."""
    return f"DynamoDB{dimension.direction}CapacityUtilization"


def derived_id(*parts: object) -> UUID:
    """Return an id that depends only on `parts`, so it needs no storage."""
    return UUID(bytes=blake2b(repr(parts).encode(), digest_size=16).digest())


def target_arn(region: str, account_id: str, resource: str, dimension: str) -> str:
    """Return the ScalableTargetARN for a ResourceId and a ScalableDimension."""
    return f"arn:aws:{SERVICE}:{region}:{account_id}:scalable-target/{derived_id(resource, dimension).hex}"


def policy_arn(region: str, account_id: str, resource: str, dimension: str, name: str) -> str:
    """Return the PolicyARN of a target's scaling policy."""
    return (
        f"arn:aws:autoscaling:{region}:{account_id}:scalingPolicy:"
        f"{derived_id(resource, dimension)}:resource/{NAMESPACE}/{resource}:policyName/{name}"
    )


def role_arn(account_id: str) -> str:
    """Return the ARN of the service-linked role, which AWS shows whichever role a request named."""
    return f"arn:aws:iam::{account_id}:role/aws-service-role/{NAMESPACE}.{SERVICE}.amazonaws.com/{ROLE}"
