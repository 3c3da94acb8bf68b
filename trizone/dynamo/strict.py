"""The rules that the setting `strict` turns on: each is a place where Trizone is otherwise more lenient than AWS.

A test must not pass here and fail on AWS, but a program that runs on a release must keep running. So a refusal or a
page size that a release did not have is a rule in this list. Code asks `StrictRule.NAME in context.strict_rules`, and a
client calls `strict_rules_of`. `make generated` writes the table in docs/using/strict.md from the list.

A rule that changes the meaning of stored policies is applied only through `access/readings.py`.
"""

from enum import Enum, unique

_REFUSED = "`ValidationException`"


@unique
class StrictRule(Enum):
    """The release that brought a rule, its case, what AWS and a strict cluster do, and what another cluster does.

    The texts are Markdown.
    """

    # Tables
    EXPORT_WITHOUT_RECOVERY = (
        "0.4.0",
        "an export of a table without point-in-time recovery",
        "`PointInTimeRecoveryUnavailableException`",
        "exports the live table, unless `export_needs_recovery` is set",
    )
    BULK_PUT_WITHOUT_TOKEN = ("0.4.0", "`StartBulkPutItems` without `ClientToken`", _REFUSED, "makes one up")
    BULK_PUT_WITHOUT_KMS_KEY = (
        "0.4.0",
        "`StartBulkPutItems` whose output has the `S3SseAlgorithm` `KMS` and no key",
        _REFUSED,
        "uses the bucket's default key",
    )
    SEVERAL_REPLICAS = (
        "0.4.0",
        "an `UpdateTable` that creates or deletes several replicas of an eventually consistent table",
        _REFUSED,
        "does all of it",
    )
    REPLICA_WITHOUT_AUTO_SCALING = (
        "0.4.0",
        "an `UpdateTable` that adds a replica to a provisioned table or index without a scaling policy for writes",
        _REFUSED,
        "adds it",
    )
    DELETION_DURING_INDEX_BUILD = (
        "0.6.0",
        "a `DeleteTable` while a global index is being added, except from a stack or `trizone table delete`",
        "`ResourceInUseException`; here for at least a second, which `DescribeTable` waits out if the index is done",
        "deletes the table",
    )
    POLICY_LOCKOUT = (
        "0.5.0",
        "a resource policy that denies everybody `PutResourcePolicy`, without `ConfirmRemoveSelfResourceAccess`",
        "`AccessDeniedException`",
        "stores it while `auth` is off",
    )
    VARIABLE_WITHOUT_VERSION = (
        "0.5.0",
        "a variable in a policy whose `Version` is not `2012-10-17`",
        "it is plain text; Trizone also applies a `Deny`, and what an `Allow` excludes, with the variable filled in",
        "fills it in",
    )

    # PartiQL
    PAGES_OF_TEN_READS = (
        "0.4.0",
        "a `SELECT` that makes several [reads by key](#partiqls-reads-by-key)",
        "at most 10 reads a page, in the order of the keys; a missing item counts toward `Limit`",
        "pages end only at `Limit` rows or 1 MB, and partition keys come in the statement's order",
    )
    TOO_MANY_READS = ("0.4.0", "a `SELECT` with more than 50 reads by key", _REFUSED, "makes them all")
    OVERLAPPING_READS = (
        "0.4.0",
        "a `SELECT` in which two reads by key can meet the same key, as with `id IN [3, 3]`",
        _REFUSED,
        "returns each item once",
    )
    KEY_TYPE_IN_LIST = (
        "0.4.0",
        "a key value of the wrong type in an `IN` list or an `OR` of a `SELECT`",
        _REFUSED,
        "a sort key of the wrong type matches nothing",
    )
    PATH_INTO_KEY = (
        "0.4.0",
        "a path into a key attribute in `WHERE`, such as `id.x`",
        _REFUSED,
        "it is a missing attribute",
    )
    PARAMETER_IN_LITERAL = (
        "0.4.0",
        "a `?` inside a list, map or set, other than an `IN` list or the top level of an inserted item",
        _REFUSED,
        "fills it in",
    )
    RESERVED_NAME = (
        "0.4.0",
        "`offset`, `nulls`, `bigint`, `integer2`, `integer4`, `integer8`, `can_cast` or `can_lossless_cast` as an "
        "unquoted name in a statement",
        _REFUSED,
        "it is a name",
    )
    EMPTY_NAME = ("0.4.0", 'the name `""` in a statement, other than as the target of `SET`', _REFUSED, "it is a name")

    # Streams
    FUTURE_ITERATOR = (
        "0.4.0",
        "a stream iterator at a time more than a second in the future",
        _REFUSED,
        "starts after the newest record",
    )

    # Auto scaling
    TAGS_FOR_REGISTERED_TARGET = (
        "0.4.0",
        "`Tags` for a scalable target that is registered already",
        _REFUSED,
        "ignores them",
    )
    POLICY_WITHOUT_TYPE = (
        "0.4.0",
        "a new scaling policy without `PolicyType`",
        _REFUSED,
        "it is `TargetTrackingScaling`",
    )
    DIMENSION_WITHOUT_RESOURCE = (
        "0.4.0",
        "a listing of auto scaling with a `ScalableDimension` and no resource id",
        _REFUSED,
        "lists that dimension of all resources",
    )
    PAGES_OF_TEN_POLICIES = ("0.4.0", "`DescribeScalingPolicies` without `MaxResults`", "pages of 10", "pages of 50")

    # CloudFormation
    LARGE_TEMPLATE_BODY = (
        "0.4.0",
        "a `TemplateBody` of more than 51,200 bytes, except from `trizone stack`",
        "`ValidationError`",
        "takes up to 1 MiB",
    )
    FUNCTION_IN_MAPPINGS = (
        "0.4.0",
        "`Ref` or another function as a value in `Mappings`, without `AWS::LanguageExtensions`",
        "`ValidationError`",
        "resolves it",
    )
    NESTED_STACK_ERROR = (
        "0.4.0",
        "an error in a nested stack, whose parent has resources of its own",
        "the deployment fails",
        "deploys the parent alone with a warning, unless that deletes a nested resource",
    )
    NESTED_RESOURCE_TWICE = (
        "0.5.0",
        "a stack with a table, mapping or export that another stack has from a nested template",
        "the deployment fails",
        "[takes it over](templates.md#deploying-a-nested-template-by-itself) with a warning, while `auth` is off",
    )
    STARTING_POSITION_CHANGE = (
        "0.5.0",
        "a stack update that changes a mapping's `StartingPosition`, but neither its stream nor its function",
        "the update fails",
        "[changes it](templates.md#updates), and loses no waiting record",
    )

    # Handlers
    CALLBACK_ON_NODE_24 = (
        "0.4.0",
        "a handler with a callback, for the runtime `nodejs24.x` or a later one",
        "`Runtime.CallbackHandlerDeprecated`; the context has no `succeed`, `fail` or `done`",
        "runs it as earlier runtimes do, with a warning",
    )
    KEPT_OPEN_AFTER_CALLBACK = (
        "0.4.0",
        "a Node handler that calls back with a result and [keeps a timer or connection open]"
        "(handlers.md#when-a-node-call-ends)",
        "the call times out",
        "the call succeeds, with a warning",
    )
    EMPTY_INVOKE_RESPONSE = (
        "0.4.0",
        "an empty 200 from `lambda_endpoint`, which `sam local start-lambda` sends after a timeout",
        "the call has failed",
        "the call has succeeded, with a warning in the router's log",
    )

    def __init__(self, since: str, case: str, on_aws: str, otherwise: str) -> None:
        self.since = since
        self.case = case
        self.on_aws = on_aws
        self.otherwise = otherwise


def rules_in_force(*, is_strict: bool) -> frozenset[StrictRule]:
    """Return the rules that a cluster applies."""
    return frozenset(StrictRule if is_strict else ())
