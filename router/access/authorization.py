"""Authorizes requests against identity and resource policies.

A request needs one or more permissions (router/access/permissions.py), each an action on a resource. Each is evaluated
against the user's and the table's policies, as IAM does within one account: any Deny denies, otherwise any Allow
allows, and the default is deny. Condition keys are computed only if an applicable policy has conditions.
"""

from __future__ import annotations

from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, NamedTuple

from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.access.policy import Statement, Verdict, condition_keys, policy_of, verdict
from trizone.dynamo.access.policy_conditions import Context
from trizone.dynamo.errors import ApiError, resource_not_found
from trizone.dynamo.table import Table
from trizone.router.access.credentials import Account
from trizone.router.access.permissions import FINE_GRAINED_KEYS, SEARCH_ACTION, AccessRequest, Arns, on_item, on_rows
from trizone.router.api import Operation
from trizone.router.tables.attachments import attachments_of, stream_label, stream_owner

RESOURCE_STATEMENTS_MAX = 4_096
SURE_MAX = 4_096
_STREAM_ACTIONS = frozenset(
    f"dynamodb:{name}" for name in ("DescribeStream", "GetRecords", "GetShardIterator", "ListStreams")
)


class UnknownTable(Exception):  # noqa: N818 - a question, not a fault
    """The request names a table or record that this catalog lacks. A newer one may have it, with a resource policy."""


class ConditionContext(NamedTuple):
    """Request metadata for policy conditions: the client's address, the use of HTTPS, and the Unix time."""

    address: str
    secure: bool
    now: float

    def context(self, region: str, wanted: AbstractSet[str]) -> dict[str, tuple[str, ...]]:
        """The metadata as condition keys."""
        known: dict[str, tuple[str, ...]] = {
            "aws:securetransport": ("true" if self.secure else "false",),
            "aws:requestedregion": (region,),
        }
        if "aws:epochtime" in wanted:
            known["aws:epochtime"] = (str(int(self.now)),)
        if "aws:currenttime" in wanted:
            known["aws:currenttime"] = (datetime.fromtimestamp(int(self.now), UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),)
        if self.address:
            known["aws:sourceip"] = (self.address,)
        return known


def check_access(
    account: Account,
    operation: Operation,
    body: dict[str, Any],
    topology: Topology,
    circumstances: ConditionContext,
    region: str,
    *,
    final: bool = False,
    replica: Table | None = None,
) -> None:
    """Raises `AccessDeniedException` unless the user has all permissions. Raises UnknownTable if the catalog must be
    refreshed first; `final` says that it was. `replica` is the request's table if that is in another `region`.
    """
    if account.admin:
        return
    asked = list(operation.permissions(body, Arns(region, account.account_id, topology.records)))
    for ask in asked:
        table = replica or _table_of(ask, topology, final)
        _check(account, ask, table, circumstances, region, final)
    _keep_if_sure(account, operation, body, asked)


def check_identity(account: Account, ask: AccessRequest, circumstances: ConditionContext, region: str) -> None:
    """As `check_access`, for a resource that has no policy of its own."""
    if not account.admin:
        _check(account, ask, None, circumstances, region, final=True)


def is_sure(account: Account, operation: Operation, body: dict[str, Any], topology: Topology) -> bool:
    """Whether an unconditional Allow is cached for this request. This is the fast path of most requests, and does not
    consider the table's resource policy.
    """
    name = body.get("TableName")
    if name is None or (operation.name, name, body.get("IndexName")) not in account.sure:
        return False
    table = topology.table_named(name)
    return table is not None and not table.resource_policy


def _keep_if_sure(account: Account, operation: Operation, body: dict[str, Any], asks: list[AccessRequest]) -> None:
    """Cache the decision if a statement allows it and no applicable statement has conditions."""
    if operation.spec.permissions not in (on_item, on_rows):
        return
    own, wanted = account.applicable(asks[0].action, asks[0].resource)
    if own and not wanted and not any(each.deny for each in own):
        if len(account.sure) >= SURE_MAX:
            account.sure.clear()
        account.sure.add((operation.name, body["TableName"], body.get("IndexName")))


def _table_of(ask: AccessRequest, topology: Topology, final: bool) -> Table | None:
    table = topology.table_named(ask.table) if ask.table else None
    if ask.action in _STREAM_ACTIONS:  # a deleted table's stream keeps its policies, whatever has the name now
        label = stream_label(ask.resource)
        if label != "*" or final:  # a listing would include the streams of a new table that is still unknown here
            table = stream_owner(topology, ask.table, label) or table
    return table


def _check(
    account: Account, ask: AccessRequest, table: Table | None, circumstances: ConditionContext, region: str, final: bool
) -> None:
    own, wanted = account.applicable(ask.action, ask.resource)
    if ((table is None and ask.table and ask.exists) or not ask.is_known) and not final:
        if any(each.deny and not each.conditions for each in own):
            raise denied(account.arn, ask, "with an explicit deny in an identity-based policy")
        raise UnknownTable
    of_table = (
        _resource_statements(table.resource_policy, account.arn, account.account_id, ask.action, ask.resource)
        if table is not None and table.resource_policy
        else ()
    )
    if table is not None and table.stream_attachments and stream_label(ask.resource):
        of_stream = attachments_of(table, ask.resource).resource_policy
        of_table += (
            _resource_statements(of_stream, account.arn, account.account_id, ask.action, ask.resource)
            if of_stream
            else ()
        )
    wanted |= condition_keys(of_table)
    context: Context = {}
    if wanted:
        context = {**account.context, **circumstances.context(region, wanted), **ask.details(table, wanted)}
    if ask.action == SEARCH_ACTION:
        own, of_table = _for_search(own), _for_search(of_table)
    by_user, by_table = verdict(own, context), verdict(of_table, context)
    if by_user is Verdict.DENY:
        raise denied(account.arn, ask, "with an explicit deny in an identity-based policy")
    if by_table is Verdict.DENY:
        raise denied(account.arn, ask, "with an explicit deny in a resource-based policy")
    if by_user is Verdict.NOTHING and by_table is Verdict.NOTHING:
        raise denied(account.arn, ask, f"because no identity-based policy allows the {ask.action} action")
    if table is None and ask.table and ask.exists and wanted:
        # Fail now: a table created concurrently would be used without checking the policy's key conditions.
        raise resource_not_found()


def _for_search(statements: Iterable[Statement]) -> tuple[Statement, ...]:
    """Otherwise `ForAllValues`, which is true for a missing key, would open all items to a user who may read some."""
    return tuple(each for each in statements if each.deny or FINE_GRAINED_KEYS.isdisjoint(condition_keys([each])))


@lru_cache(maxsize=RESOURCE_STATEMENTS_MAX)
def _resource_statements(document: str, arn: str, account_id: str, action: str, resource: str) -> tuple[Statement, ...]:
    """The statements of a table's policy that match this user and action."""
    try:
        policy = policy_of(document, of_resource=True)
    except ApiError:  # a newer version's policy may contain a Deny
        return policy_of(_NOBODY, of_resource=True)
    return tuple(each for each in policy if each.names(arn, account_id) and each.applies(action, resource, {}))


_NOBODY = '{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"}}'


def denied(arn: str, ask: AccessRequest, reason: str) -> ApiError:
    """`AccessDeniedException` as DynamoDB words it."""
    return ApiError(
        "AccessDeniedException",
        f"User: {arn} is not authorized to perform: {ask.action} on resource: {ask.resource} {reason}",
    )
