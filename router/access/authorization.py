"""Authorizes requests against identity and resource policies. `Guard` calls it once the sender is authenticated.

A request needs one or more permissions (router/access/permissions.py), each an action on a resource. Each is evaluated
against the user's and the table's policies, as IAM does within one account: any Deny denies, otherwise any Allow
allows, and the default is deny. Condition keys are computed only if an applicable policy has conditions, and such a
decision is never cached, so it follows a change of tags at once. Admins are allowed everything.

The router's copy of the catalog (`topology`) may lag. If a decision depends on something that it may lack, the first
pass raises `UnknownTable`. The guard then refreshes the catalog, runs each permission's `look_up`, which reads what the
catalog does not tell, and checks again with `final` set.

A permission's `need` says what happens without an Allow: REQUIRED refuses the request, and OPTIONAL marks a second name
of a resource, which matters only to a Deny. `Account.applicable` returns a pair: the user's matching statements, and
the condition keys that they use.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import product
from typing import Any

from trizone.api.arns import Arns
from trizone.api.table_names import table_name
from trizone.api.tables.attachments import attachments_of, stream_label, stream_owner
from trizone.cluster.catalog.removed_tables import original_of
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.security.credentials import Account, principal_context
from trizone.dynamo.access.condition_keys import RESOURCE_TAG, tag_context
from trizone.dynamo.access.policy import Statement, Verdict, condition_keys, policy_of, verdict
from trizone.dynamo.access.readings import in_force
from trizone.dynamo.errors import ApiError, resource_not_found
from trizone.dynamo.table import Table
from trizone.router.access.permissions import FINE_GRAINED_KEYS, SEARCH_ACTION, on_item, on_rows
from trizone.router.core.access_request import AccessRequest, Need
from trizone.router.core.api import Operation
from trizone.router.core.principal import ConditionContext

RESOURCE_STATEMENTS_MAX = 4_096
CACHED_ALLOWS_MAX = 4_096
"""The size at which a user's cache of allowed requests, `Account.cached_allows`, is cleared."""
_READ_ACTIONS = (
    SEARCH_ACTION,
    *(f"dynamodb:{name}" for name in ("Scan", "Query", "GetItem", "BatchGetItem", "PartiQLSelect")),
)
_STREAM_ACTIONS = frozenset(
    f"dynamodb:{name}" for name in ("DescribeStream", "GetRecords", "GetShardIterator", "ListStreams")
)


class UnknownTable(Exception):  # noqa: N818 - a request to refresh the catalog, not a failure
    """The decision needs a newer catalog, which may have the table."""


class ReadNeeded(UnknownTable):
    """A policy of the user or the table depends on the newest tags, or on an `AccessRequest.look_up`."""


def check_access(
    account: Account,
    operation: Operation,
    body: dict[str, Any],
    topology: Topology,
    metadata: ConditionContext,
    region: str,
    *,
    final: bool = False,
    replica: Table | None = None,
    accesses: list[AccessRequest] | None = None,
    confirms_tags: bool = False,
) -> None:
    """Check that the user has all permissions that the request needs. Raises `AccessDeniedException` otherwise.

    Raises UnknownTable if the catalog must be refreshed first; `final` says that it was, and `accesses` are then the
    request's after their look-ups. With `confirms_tags`, a decision by the tags of a resource needs that refresh. With
    `replica`, only the accesses to the table of that name are checked, by the replica's tags and policies.
    """
    if account.admin:
        return
    if accesses is None:
        accesses = list(operation.permissions(body, Arns(region, account.account_id, topology)))
    is_cacheable = True
    for access in accesses:
        if replica is not None and (table_name(access.resource) != replica.name or not access.exists):
            continue
        if not final and (access.look_up or confirms_tags) and needs_reading(account, access, topology):
            raise ReadNeeded
        table = replica or _table_of(access, topology, final)
        _check(account, access, table, metadata, region, final)
        if table is not None and (original := original_of(table, topology)) is not None:
            resource = access.resource.replace(f"table/{table.name}", f"table/{original.name}")
            _check(account, access._replace(resource=resource, table=original.name), original, metadata, region, final)
            is_cacheable = False  # the original's policy may change
    if is_cacheable:
        _cache_allow(account, operation, body, accesses)


def needs_reading(account: Account, access: AccessRequest, topology: Topology) -> bool:
    """Return whether the access's look-up, or newer tags, could change the outcome."""
    if access.look_up is not None:
        # A look-up can reveal tags or another ARN, so any Deny or tag condition on this service may come to apply.
        service = access.action.partition(":")[0] + ":"
        if any(
            (each.deny or _names_tags(condition_keys([each]))) and each.actions.match_prefix(service, {}, every=False)
            for each in account.statements
        ):
            return True
    of_table = _table_statements(account, access, _table_of(access, topology, final=False))
    return _names_tags(account.applicable(access.action, access.resource)[1] | condition_keys(of_table))


def _names_tags(keys: frozenset[str]) -> bool:
    return any(key.startswith(RESOURCE_TAG) for key in keys)


def check_identity(account: Account, access: AccessRequest, metadata: ConditionContext, region: str) -> None:
    """Check one permission against the user's policies alone, for a resource that has none. Raises ApiError."""
    if not account.admin:
        _check(account, access, None, metadata, region, final=True)


def may_read_whole(account: Account, table: Table, metadata: ConditionContext, region: str) -> bool:
    """Return whether the user may scan the table, and no Deny keeps any item, attribute or index from them.

    There is no request to evaluate conditions such as dynamodb:LeadingKeys with, so they count against the user.
    """
    arns, is_allowed = Arns(region, account.account_id), False
    for action, index in product(_READ_ACTIONS, ("", *(each.name for each in table.indexes))):
        access = AccessRequest(action, arns.index(table.name, index), table.name)
        for each in (*account.applicable(action, access.resource)[0], *_table_statements(account, access, table)):
            keys, tags = condition_keys([each]), tag_context(RESOURCE_TAG, _tags_of(access, table).items())
            needs_request = any(key.startswith("dynamodb:") for key in keys)
            # If its conditions need a request, assume the worst: a Deny applies, and an Allow does not.
            if (
                each.deny
                if needs_request
                else each.holds({**account.context, **metadata.context(region, keys), **tags})
            ):
                if each.deny:
                    return False
                # Only an Allow to scan the table itself counts. The other pairs are searched for a Deny.
                is_allowed |= (action, index) == ("dynamodb:Scan", "")
    return is_allowed


def is_cached(account: Account, operation: Operation, body: dict[str, Any], topology: Topology) -> bool:
    """Return whether an unconditional Allow is cached for this request, which is the fast path of most requests.

    The cache knows only the user's policies, so it does not apply to a table that has a resource policy.
    """
    name = body.get("TableName")
    if name is None or (operation.name, name, body.get("IndexName")) not in account.cached_allows:
        return False
    table = topology.table_named(name)
    return table is not None and not table.resource_policy


def _cache_allow(account: Account, operation: Operation, body: dict[str, Any], accesses: list[AccessRequest]) -> None:
    """Cache the decision if a statement of the user allows it and no applicable one denies or has conditions."""
    if operation.spec.permissions not in (on_item, on_rows):  # these need one permission, given by the cache key
        return
    statements, used_keys = account.applicable(accesses[0].action, accesses[0].resource)
    if statements and not used_keys and not any(each.deny for each in statements):
        if len(account.cached_allows) >= CACHED_ALLOWS_MAX:
            account.cached_allows.clear()
        account.cached_allows.add((operation.name, body["TableName"], body.get("IndexName")))


def _table_of(access: AccessRequest, topology: Topology, final: bool) -> Table | None:
    """Return the table whose resource policies govern the access, or None if there is none in this catalog."""
    table = topology.table_named(access.table) if access.table else None
    if access.action in _STREAM_ACTIONS:  # a deleted table's stream keeps its policies, whatever has the name now
        label = stream_label(access.resource)
        if label != "*" or final:  # a listing would include the streams of a new table that is still unknown here
            table = stream_owner(topology, access.table, label) or table
    return table


def _check(
    account: Account, access: AccessRequest, table: Table | None, metadata: ConditionContext, region: str, final: bool
) -> None:
    """Evaluate one permission against the user's, the table's and the stream's policies. Raises as `check_access`."""
    user_statements, used_keys = account.applicable(access.action, access.resource)
    if access.need is Need.OPTIONAL:  # NotResource would match this name although it lists the other
        user_statements = tuple(each for each in user_statements if not each.resources.inverted)
    is_table_missing = table is None and access.table and access.exists
    if (is_table_missing or not access.is_known) and not final:
        # No resource policy can override an unconditional Deny, so that needs no newer catalog.
        if any(each.deny and not each.conditions for each in user_statements):
            raise denied(account.arn, access, "with an explicit deny in an identity-based policy")
        raise UnknownTable
    if table_statements := _table_statements(account, access, table):
        used_keys |= condition_keys(table_statements)
    context: dict[str, tuple[str, ...]] = {}
    if used_keys:
        request = metadata.context(access.region or region, used_keys)
        context = {**account.context, **request, **access.details(table, used_keys)}
        if _names_tags(used_keys):
            context |= tag_context(RESOURCE_TAG, _tags_of(access, table).items())
    if access.action == SEARCH_ACTION:
        user_statements, table_statements = _for_search(user_statements), _for_search(table_statements)
    by_user, by_table = verdict(user_statements, context), verdict(table_statements, context)
    if by_user is Verdict.DENY:
        raise denied(account.arn, access, "with an explicit deny in an identity-based policy")
    if by_table is Verdict.DENY:
        raise denied(account.arn, access, "with an explicit deny in a resource-based policy")
    if Verdict.ALLOW not in (by_user, by_table) and access.need is Need.REQUIRED:
        raise denied(account.arn, access, f"because no identity-based policy allows the {access.action} action")
    if is_table_missing and used_keys:
        # Fail now: a table created concurrently would be used without checking the policy's key conditions.
        raise resource_not_found()


def _table_statements(account: Account, access: AccessRequest, table: Table | None) -> tuple[Statement, ...]:
    """Return the applicable statements of the table's and the stream's policies."""
    if table is None or not (table.resource_policy or table.stream_attachments):
        return ()
    of_stream = attachments_of(table, access.resource).resource_policy if stream_label(access.resource) else ""
    found: tuple[Statement, ...] = ()
    for policy in filter(None, (table.resource_policy, of_stream)):
        found += _resource_statements(policy, account.name, account.account_id, access.action, access.resource)
    return tuple(each for each in found if not each.resources.inverted) if access.need is Need.OPTIONAL else found


def _tags_of(access: AccessRequest, table: Table | None) -> Mapping[str, str]:
    """Return the resource's tags. As on DynamoDB, an index has its table's, and a stream has its own."""
    return attachments_of(table, access.resource).tags if table is not None and access.exists else access.tags


def _for_search(statements: Iterable[Statement]) -> tuple[Statement, ...]:
    """Drop the Allow statements with fine-grained conditions, which a vector search has no keys for.

    Otherwise `ForAllValues`, which is true for a missing key, would open all items to a user who may read some.
    """
    return tuple(each for each in statements if each.deny or FINE_GRAINED_KEYS.isdisjoint(condition_keys([each])))


@lru_cache(maxsize=RESOURCE_STATEMENTS_MAX)
def _resource_statements(
    document: str, user: str, account_id: str, action: str, resource: str
) -> tuple[Statement, ...]:
    """Return the statements of a resource policy that match this user and action. An unreadable policy denies all."""
    try:
        policy = in_force(policy_of(document, of_resource=True))
    except ApiError:  # a newer version's policy may contain a Deny
        return policy_of(_DENY_ALL, of_resource=True)
    context = principal_context(user, account_id)
    (arn,) = context["aws:principalarn"]
    return tuple(each for each in policy if each.names(arn, account_id) and each.applies(action, resource, context))


_DENY_ALL = '{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"}}'


def denied(arn: str, access: AccessRequest, reason: str) -> ApiError:
    """Return an `AccessDeniedException` as DynamoDB words it."""
    return ApiError(
        "AccessDeniedException",
        f"User: {arn} is not authorized to perform: {access.action} on resource: {access.resource} {reason}",
    )
