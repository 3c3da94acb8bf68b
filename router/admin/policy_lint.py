"""Finds the parts of a valid policy that no request can match, or whose meaning has changed.

They get a warning and not an error, because a policy written for AWS may rightly name what Trizone lacks.

A resource policy's *owner* is the last field of its table's or stream's ARN, such as `table/orders`. For a user's
policy it is "". Patterns are `inverted` if they come from NotAction or NotResource.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from itertools import islice, takewhile

from trizone.dynamo.access.condition_keys import (
    CONDITION_KEYS,
    key_suggestion,
    readable_statements,
    unknown_keys,
)
from trizone.dynamo.access.policy import Patterns, Statement
from trizone.dynamo.access.readings import ambiguities
from trizone.dynamo.access.wildcards import glob
from trizone.router.access.permissions import FINE_GRAINED_KEYS, SEARCH_ACTION
from trizone.router.admin.action_names import action_warning, is_of_another_service
from trizone.router.apis.registry import APIS

WARNINGS_MAX = 10
CACHED_POLICIES_MAX = 4_096
"""A live status asks about every policy again and again."""


def policy_warnings(
    document: str, account_id: str, regions: Collection[str], *, of_resource: bool = False, owner: str = ""
) -> list[str]:
    """Return up to `WARNINGS_MAX` sentences, which quote the document. An unreadable one gets no warnings."""
    statements = readable_statements(document, of_resource or bool(owner))
    # Accounts come first, so that other findings cannot crowd out those about a changed account id.
    checks = (lambda statement: _scope(statement, account_id, regions, owner), ambiguities, _action_names, _key_names)
    found = (
        f"statement {number}: {text}"
        for check in checks
        for number, statement in enumerate(statements, 1)
        if not _is_for_other_services(statement)
        for text in check(statement)
    )
    return list(islice(found, WARNINGS_MAX))


def unmatched_denies(policies: Iterable[tuple[str, str, str]], account_id: str, regions: Collection[str]) -> list[str]:
    """Return a line for each of the `named_policies` with a Deny that misses an action, resource or principal.

    An `account_id` of "*" and the `regions` ["*"] stand for unknown ones, which every ARN may have.
    """
    places = frozenset(regions)
    found = ((name, _deny_warning(document, account_id, places, owner)) for name, document, owner in policies)
    return sorted({f"{name}: {warning}" for name, warning in found if warning})


@lru_cache(maxsize=CACHED_POLICIES_MAX)
def _deny_warning(document: str, account_id: str, regions: frozenset[str], owner: str) -> str:
    """Return the first warning about a Deny, and whether there are more, or ""."""
    found = (
        f"statement {number} is a Deny, but {text}"
        for number, statement in enumerate(readable_statements(document, bool(owner)), 1)
        if statement.deny
        for text in _missed(statement, account_id, regions, owner)
    )
    first = next(found, "")
    return f"{first} There are more such parts." if next(found, "") else first


def _missed(deny: Statement, account_id: str, regions: Collection[str], owner: str) -> Iterator[str]:
    """Yield the warnings about parts that make a Deny refuse less than its author meant.

    Negated parts make it refuse more. A role beside a user does no harm, nor does another table beside the owner.
    """
    users = tuple(each for each in deny.principals or () if each not in deny.roles_and_services)
    deny = replace(
        deny,
        actions=Patterns(()) if deny.actions.inverted else deny.actions,
        resources=Patterns(()) if deny.resources.inverted else deny.resources,
        conditions=tuple(each for each in deny.conditions if not each.negated),
        principals=users or deny.principals,
    )
    names_owner = not all(_wrong_path(each, owner) for each in deny.resources.texts)
    yield from _scope(deny, account_id, regions, "" if names_owner else owner)
    yield from _action_names(deny)


def _scope(statement: Statement, account_id: str, regions: Collection[str], owner: str) -> Iterator[str]:
    """Yield a warning for each resource or principal of the statement that cannot exist in this cluster."""
    for resource in statement.resources.texts:
        services = ("kinesis", "kms", "dax", *(api.signing_name for api in APIS))
        service = next((name for name in services if resource.split(":")[2:3] == [name]), "dynamodb")
        places = ("",) if ":global-table/" in resource else regions
        if not resource.startswith("arn:aws:s3:::") and (
            reason := _mismatch(resource, service, places, account_id) or _wrong_path(resource, owner)
        ):
            yield f"the resource {resource!r} never matches: {reason}."
    for principal in (absent := statement.roles_and_services):
        yield f"the principal {principal!r} never matches: Trizone has users, but no roles or services."
    principals = [each for each in statement.principals or () if each not in absent]
    for condition in statement.conditions:
        if condition.key in ("aws:principalarn", "aws:principalaccount"):
            principals += condition.wanted
    for principal in principals:
        arn = f"arn:aws:iam::{principal}:root" if principal.isdigit() else principal
        if reason := _mismatch(arn, "iam", ("",), account_id):
            yield f"the principal {principal!r} never matches: {reason}."


def _mismatch(arn: str, service: str, regions: Collection[str], account_id: str) -> str:
    """Why an ARN pattern matches nothing here; "" if it may. A star in a shortened ARN may stand for any fields."""
    fields = arn.partition("${")[0].split(":", 5)
    if len(fields) < 6:
        fields = list(takewhile(lambda field: "*" not in field, fields[:-1]))
    expected = {"partition": ("aws",), "service": (service,), "region": regions, "account id": (account_id,)}
    return ", and ".join(
        f"the {name} here is {' or '.join(sorted(values)) or 'empty'}"
        for (name, values), field in zip(expected.items(), fields[1:], strict=False)
        if "*" not in values and not any(map(glob(field).matches, values))
    )


def _wrong_path(arn: str, owner: str) -> str:
    """Why the last field of a DynamoDB ARN pattern matches no table, or nothing of the `owner`; "" if it may."""
    # A policy variable may have any value, so it counts as a star. A complete ARN has six fields.
    fields = re.sub(r"\$\{[^}]*\}", "*", arn).split(":", 5)
    start, star, _ = fields[-1].partition("*")
    if fields[2:3] != ["dynamodb"] or (len(fields) < 6 and star and "/" not in start):
        return ""
    # A shorter ARN can match only if an earlier star stands for its missing fields.
    path, is_whole = glob(fields[-1]), len(fields) == 6 or "*" in "".join(fields[:-1])
    if not (is_whole and (path.overlaps("table/") or path.overlaps("global-table/"))):
        return "a table's ARN is arn:aws:dynamodb:REGION:ACCOUNT:table/NAME"
    if owner and not (path.matches(owner) or path.overlaps(f"{owner}/") or path.matches(f"global-{owner}")):
        return f"this policy applies only to {owner}"
    return ""


def _action_names(statement: Statement) -> Iterator[str]:
    """Yield a warning for each action of the statement that never matches, unless it is merely allowed on AWS."""
    is_denied = statement.deny or statement.actions.inverted  # an Allow's NotAction is meant to refuse too
    return filter(None, (action_warning(each, is_denied=is_denied) for each in statement.actions.texts))


def _is_for_other_services(statement: Statement) -> bool:
    """Return whether the statement only allows what other services do, so that none of its parts matters here."""
    actions = statement.actions
    return not (statement.deny or actions.inverted) and all(map(is_of_another_service, actions.texts))


def _key_names(statement: Statement) -> Iterator[str]:
    """Yield a warning for each condition key that is unknown, or that a vector search never has."""
    allows_search = (
        not (statement.deny or statement.actions.inverted) and SEARCH_ACTION.lower() in statement.actions.texts
    )
    for condition in statement.conditions:
        if allows_search and condition.key in FINE_GRAINED_KEYS:
            key = CONDITION_KEYS[condition.key]
            yield f"{SEARCH_ACTION} is never allowed under a condition on {key}. Give it a statement of its own."
    for key in unknown_keys(statement):
        yield f"the condition key {key!r} is unknown, so no request has it.{key_suggestion(key)}"
