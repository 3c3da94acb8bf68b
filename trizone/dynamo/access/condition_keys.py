"""The condition keys that Trizone evaluates, and the Deny statements that depend on others.

Source: the condition keys of each service in AWS's service authorization reference.

An IAM policy's Deny whose condition uses a key that Trizone has no value for would not be enforced as its author meant.
So `check_new_denies` refuses such a statement when a policy is stored, and `unevaluable_denies` lists those that are
stored already, for the cluster's status.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from trizone.dynamo.access.policy import Policy, Statement, condition_keys, policy_of
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.spelling import closest, suggestion
from trizone.dynamo.table import Table

RESOURCE_TAG: Final = "aws:resourcetag/"
REQUEST_TAG: Final = "aws:requesttag/"
TAG_KEYS: Final = "aws:tagkeys"
CONDITION_KEYS: Final = {
    key.lower(): key
    for key in (
        *("dynamodb:LeadingKeys", "dynamodb:Attributes", "dynamodb:Select", "dynamodb:ReturnValues"),
        *("dynamodb:ReturnConsumedCapacity", "dynamodb:EnclosingOperation", "dynamodb:FullTableScan"),
        *(f"dynamodb:{place}PartitionKeyValues" for place in ("First", "Second", "Third", "Fourth")),
        *("aws:username", "aws:userid", "aws:PrincipalArn", "aws:PrincipalAccount", "aws:PrincipalType"),
        *("aws:PrincipalIsAWSService", "aws:ViaAWSService", "aws:ResourceAccount", "aws:TagKeys"),
        *("aws:SourceIp", "aws:SecureTransport", "aws:CurrentTime", "aws:EpochTime", "aws:RequestedRegion"),
        *("application-autoscaling:service-namespace", "application-autoscaling:scalable-dimension"),
        *("cloudformation:ChangeSetName", "cloudformation:CreateAction"),
        # No request has these four, because their members are refused.
        *(f"cloudformation:{name}" for name in ("RoleArn", "TemplateUrl", "ResourceTypes", "StackPolicyUrl")),
        *("dax:EnclosingOperation", "kms:ViaService", "lambda:FunctionArn", "s3:prefix"),
    )
}
"""The proper spelling of each known key, by its lower case. Keys that begin with a tag prefix are known too."""
_TAG_PREFIXES: Final = {RESOURCE_TAG: "aws:ResourceTag/", REQUEST_TAG: "aws:RequestTag/"}
_MISSPELT_SIMILARITY: Final = 0.9
"""Keys that only AWS has are less similar to known ones, as aws:SourceVpc is to aws:SourceIp."""

KINESIS_ACTIONS: Final = ("kinesis:DescribeStream", "kinesis:PutRecords")
KMS_ACTIONS: Final = ("kms:DescribeKey", "kms:CreateGrant", "kms:Encrypt", "kms:Decrypt", "kms:GenerateDataKey")
DEPENDENT_ACTIONS: Final = ("s3:GetObject", "s3:PutObject", "s3:ListBucket", *KINESIS_ACTIONS, *KMS_ACTIONS)
"""The actions that are checked of services which Trizone does not serve itself."""
_SERVED: Final = ("dynamodb:", "dax:", "lambda:", "cloudformation:", "application-autoscaling:", "trizone:")


def tag_context(prefix: str, tags: Iterable[tuple[str, str]]) -> dict[str, tuple[str, ...]]:
    """Return the tags as condition keys. Those ignore case, so tags that differ only in case share one."""
    found: dict[str, tuple[str, ...]] = {}
    for key, value in tags:
        name = prefix + key.lower()
        found[name] = (*found.get(name, ()), value)
    return found


def unknown_keys(statement: Statement) -> list[str]:
    """Return the statement's condition keys and variables that Trizone has no values for.

    No tag's key has a comma, so a key with one is a variable whose default value lacks its quotes.
    """
    keys = condition_keys([statement]) - CONDITION_KEYS.keys()
    return sorted(key for key in keys if "," in key or not key.startswith((RESOURCE_TAG, REQUEST_TAG)))


def key_suggestion(key: str) -> str:
    """Return a question that names the key which an unknown one is a misspelling of, or ""."""
    name, slash, tag = key.partition("/")
    known = _TAG_PREFIXES if slash else CONDITION_KEYS
    meant = closest(name + slash, known, _MISSPELT_SIMILARITY)
    return suggestion(known[meant] + tag) if meant and "," not in key and tag.isprintable() else ""


def check_new_denies(document: str, stored: str = "", *, of_resource: bool = False) -> None:
    """Raise ValidationException for a Deny that cannot be evaluated, unless the `stored` policy has it already."""
    known = readable_statements(stored, of_resource)
    for number, statement in enumerate(policy_of(document, of_resource=of_resource), 1):
        if statement not in known and (reason := _why_unevaluable(number, statement)):
            raise validation(
                f"The policy would not be enforced as it is written: {reason}."
                f"{key_suggestion(unknown_keys(statement)[0])} Use a key that Trizone knows. Removing the condition "
                "would make the Deny apply to more requests, and unconditional if it has no other"
            )


def unevaluable_denies(users: Iterable[User], tables: Iterable[Table]) -> list[str]:
    """Return a sentence for each stored policy with a Deny that cannot be evaluated."""
    found = set()
    for name, document, owner in named_policies(users, tables):
        if not may_have_conditions(document):
            continue
        statements = enumerate(readable_statements(document, bool(owner)), 1)
        if reasons := [reason for each in statements if (reason := _why_unevaluable(*each))]:
            more = f", and {len(reasons) - 1} more" if reasons[1:] else ""
            found.add(f"{name}: {reasons[0]}{more}")
    return sorted(found)


def may_have_conditions(text: str) -> bool:
    """Return False if JSON certainly has no Condition. That saves a live status the parsing of most policies."""
    # A Unicode escape could spell the word too.
    return "Condition" in text or "\\u" in text


def may_have_denies(text: str) -> bool:
    """Return False if JSON certainly has no Deny."""
    return "Deny" in text or "\\u" in text


def named_policies(users: Iterable[User], tables: Iterable[Table]) -> Iterator[tuple[str, str, str]]:
    """Yield each policy's name for an operator, its document, and its owner.

    The owner of a resource policy is the last field of its table's or stream's ARN. A user's policy has "".
    """
    for user in users:
        for name, document in user.policies.items():
            yield f"policy {name} of user {user.name}", document, ""
    # Nameless tables are internal, hold an index, or are the remains of a deleted table.
    for table in (each for each in tables if each.name):
        if table.resource_policy:
            yield f"policy of table {table.name}", table.resource_policy, f"table/{table.name}"
        for label, attached in table.stream_attachments.items():
            if attached.resource_policy:
                owner = f"table/{table.name}/stream/{label}"
                yield f"policy of stream {label} of table {table.name}", attached.resource_policy, owner


def readable_statements(document: str, of_resource: bool) -> Policy:
    """Return the statements, or none for an unreadable policy, which denies everything anyway."""
    try:
        return policy_of(document, of_resource=of_resource)
    except ApiError:
        return ()


def _why_unevaluable(number: int, statement: Statement) -> str:
    """Return "" unless it is a Deny with an unknown key, on an action that Trizone checks."""
    if not statement.deny or not (keys := unknown_keys(statement)):
        return ""
    is_checked = any(statement.actions.match_prefix(service, {}, every=False) for service in _SERVED) or any(
        statement.actions.match(action.lower(), {}) for action in DEPENDENT_ACTIONS
    )
    return f"statement {number} is a Deny on {keys[0]!r}, which Trizone cannot evaluate" if is_checked else ""
