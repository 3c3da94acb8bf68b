"""Judges the names of a policy's actions: those that requests need here, those that only AWS has, and mistakes.

A policy that was written for AWS allows much that Trizone lacks, which is harmless. In a Deny or a NotAction, every
action that never matches is named, because its author relies on it. Actions are in lower case, and may have wildcards.
"""

from functools import cache
from typing import Final

from trizone.cluster.cache_routes import DAX_ACTIONS, SERVE_ACTION
from trizone.dynamo.access.condition_keys import DEPENDENT_ACTIONS
from trizone.dynamo.access.wildcards import glob
from trizone.dynamo.spelling import closest, suggestion
from trizone.router.access.table_permissions import REPLICA_ACTIONS, WITNESS_ACTIONS
from trizone.router.apis.registry import APIS

_OTHER_ACTIONS: Final = (
    *(f"dynamodb:{name}" for names in (*REPLICA_ACTIONS.values(), *WITNESS_ACTIONS.values()) for name in names),
    *("cloudformation:TagResource", "cloudformation:UntagResource"),
    *DEPENDENT_ACTIONS,
    *DAX_ACTIONS,
    SERVE_ACTION,
)
_ONLY_ON_AWS: Final = (
    "dynamodb:AssociateTableReplica",
    "dynamodb:DescribeReservedCapacity",
    "dynamodb:DescribeReservedCapacityOfferings",
    "dynamodb:GetAbacStatus",
    "dynamodb:InjectError",
    "dynamodb:PurchaseReservedCapacityOfferings",
    "dynamodb:ReadDataForReplication",
    "dynamodb:ReplicateSettings",
    "dynamodb:RestoreTableFromAwsBackup",
    "dynamodb:StartAwsBackupJob",
    "dynamodb:UpdateAbacStatus",
    "dynamodb:UpdateGlobalTableVersion",
    "dynamodb:WriteDataForReplication",
    "cloudformation:DescribeStackSet",
    "kinesis:PutRecord",
)
"""From AWS's service authorization reference: the rest of DynamoDB's actions, and others that seem misspelt."""
_FULLY_LISTED: Final = ("dynamodb", "trizone")
"""The services of which all actions are known."""
_FOR_DYNAMODB: Final = ("dynamo", "ddb", "streams")
"""How the services begin that are written by mistake for `dynamodb`."""
_SERVICE_SIMILARITY, _ACTION_SIMILARITY = 0.85, 0.95
"""A name that is this similar to a known one is taken for its misspelling."""


def action_warning(action: str, *, is_denied: bool) -> str:
    """Return the sentence about an action that never matches, or "" if it may match or is no mistake."""
    name = action.removeprefix("dynamodb:")
    if name in _judged_as():
        return f"the action {action!r} never matches: that operation needs {', '.join(_judged_as()[name])}."
    if any(map(glob(action).matches, _needed())):
        return ""
    if any(glob(action).matches(each.lower()) for each in _ONLY_ON_AWS):
        return f"the action {action!r} never matches: only AWS has it." if is_denied else ""
    if not is_denied and _may_exist_on_aws(action):
        return ""
    meant = _actions().get(closest(name, _actions()) or "")
    return f"the action {action!r} is unknown and never matches.{suggestion(meant)}"


def is_of_another_service(action: str) -> bool:
    """Return whether the action belongs to a service whose actions Trizone never checks."""
    service = action.partition(":")[0]
    return not any(map(glob(service).matches, _services())) and _may_exist_on_aws(action)


def _may_exist_on_aws(action: str) -> bool:
    """Return whether an action that no request needs is of another service, and resembles none that is needed."""
    service, _, name = action.partition(":")
    if not name or service in _FULLY_LISTED or service.startswith(_FOR_DYNAMODB):
        return False
    if service in _services():
        return closest(action, _needed(), _ACTION_SIMILARITY) is None
    return closest(service, _services(), _SERVICE_SIMILARITY) is None


@cache
def _needed() -> frozenset[str]:
    """Return all actions that some request needs."""
    return frozenset(each.lower() for each in (*_actions().values(), *_OTHER_ACTIONS))


@cache
def _services() -> frozenset[str]:
    return frozenset(each.partition(":")[0] for each in _needed())


@cache
def _judged_as() -> dict[str, tuple[str, ...]]:
    """Return the IAM actions that stand in for each operation which is not an action itself."""
    return {
        (api.prefix + name).lower(): spec.actions for api in APIS for name, spec in api.specs.items() if spec.actions
    }


@cache
def _actions() -> dict[str, str]:
    """Actions by their lower-case name, without the service for those of DynamoDB."""
    return {
        (api.prefix + name).lower(): f"{api.signing_name}:{name}"
        for api in APIS
        for operation in api.shapes
        for name in _judged_as().get((api.prefix + operation).lower(), (operation,))
    }
