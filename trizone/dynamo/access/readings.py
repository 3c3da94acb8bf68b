"""Reads a variable in a policy without the current Version as plain text, as IAM does, and lifts no restriction.

Release 0.7.0 and earlier ones filled such a variable in, and a policy does not record the release that it was written
for. So what an Allow grants follows IAM, and a Deny holds under both readings. So do the exclusions of an Allow: its
NotResource and its negated conditions.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from typing import Final

from trizone.dynamo.access.condition_keys import named_policies, readable_statements
from trizone.dynamo.access.policy import VERSIONS, Policy, Statement
from trizone.dynamo.access.user import User
from trizone.dynamo.table import Table

CACHED_POLICIES_MAX: Final = 4_096
"""A live status asks about every policy again and again."""


def in_force(policy: Policy) -> Policy:
    """Return the statements that are evaluated for a policy."""
    return tuple(kept for each in policy for kept in _keeping_restrictions(each, each.as_in_iam()))


def _keeping_restrictions(earlier: Statement, later: Statement) -> Policy:
    """Return the later reading of a statement, together with what the earlier one denies or excludes."""
    if later == earlier:
        return (later,)
    if later.deny:
        return (later, earlier)
    resources = later.resources
    if resources.inverted:
        resources = replace(resources, texts=(*resources.texts, *earlier.resources.texts))
    exclusions = (each for each in earlier.conditions if each.negated)
    return (replace(later, resources=resources, conditions=(*later.conditions, *exclusions)),)


def ambiguities(statement: Statement) -> Iterator[str]:
    """Yield a warning if the statement has variables that earlier releases filled in."""
    if statement.as_in_iam() != statement:
        effect = ", and this Deny also holds with them filled in" if statement.deny else ""
        yield f'its variables are plain text, as on AWS{effect}. Add "Version": "{VERSIONS[0]}" to the policy.'


def ambiguous_policies(users: Iterable[User], tables: Iterable[Table]) -> list[str]:
    """Return a line for each stored policy whose meaning has changed."""
    found = set()
    for name, document, owner in named_policies(users, tables):
        if may_be_ambiguous(document) and (warning := _first_ambiguity(document, of_resource=bool(owner))):
            found.add(f"{name}: {warning}")
    return sorted(found)


def may_be_ambiguous(text: str) -> bool:
    """Return False if JSON certainly has no policy whose meaning has changed."""
    # A Unicode escape could spell the start of a variable too.
    return "\\u" in text or "${" in text


@lru_cache(maxsize=CACHED_POLICIES_MAX)
def _first_ambiguity(document: str, *, of_resource: bool) -> str:
    statements = enumerate(readable_statements(document, of_resource), 1)
    return next((f"statement {number}: {text}" for number, each in statements for text in ambiguities(each)), "")
