"""Applies the strict rules that change what a policy means, so that no upgrade lifts a stored restriction.

A policy does not record the release that it was written for. So what an Allow grants follows the rules in force, and a
Deny holds both with and without each of them. So do the exclusions of an Allow: its NotResource and its negated
conditions. A new rule of this kind needs only an entry in `READINGS`.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from typing import Final, NamedTuple

from trizone.dynamo.access.condition_keys import named_policies, readable_statements
from trizone.dynamo.access.policy import VERSIONS, Policy, Statement
from trizone.dynamo.access.user import User
from trizone.dynamo.strict import StrictRule
from trizone.dynamo.table import Table

CACHED_POLICIES_MAX: Final = 4_096
"""A live status asks about every policy again and again."""


class PolicyReading(NamedTuple):
    """How a strict rule reads a statement, that change in words, and how to write a policy that it leaves alone."""

    rule: StrictRule
    read: Callable[[Statement], Statement]
    marker: str
    """A text that every affected document has, which saves the status the parsing of most policies."""
    change: str
    remedy: str


READINGS: Final = (
    PolicyReading(
        StrictRule.VARIABLE_WITHOUT_VERSION,
        Statement.as_in_iam,
        "${",
        "its variables are plain text",
        f'Add "Version": "{VERSIONS[0]}" to the policy.',
    ),
)


def in_force(policy: Policy, strict_rules: frozenset[StrictRule]) -> Policy:
    """Return the statements that a cluster with these rules evaluates for a policy."""
    for reading in READINGS:
        if reading.rule in strict_rules:
            policy = tuple(kept for each in policy for kept in _keeping_restrictions(each, reading.read(each)))
    return policy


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
    """Yield a warning for each strict rule that changes the statement's meaning."""
    for reading in READINGS:
        if reading.read(statement) != statement:
            effect = ", and this Deny holds under both readings" if statement.deny else ""
            change = f"with the setting strict, {reading.change} since version {reading.rule.since}"
            yield f"{change}{effect}. {reading.remedy}"


def ambiguous_policies(users: Iterable[User], tables: Iterable[Table]) -> list[str]:
    """Return a line for each stored policy whose meaning depends on a strict rule."""
    found = set()
    for name, document, owner in named_policies(users, tables):
        if may_be_ambiguous(document) and (warning := _first_ambiguity(document, of_resource=bool(owner))):
            found.add(f"{name}: {warning}")
    return sorted(found)


def may_be_ambiguous(text: str) -> bool:
    """Return False if JSON certainly has no policy whose meaning depends on a strict rule."""
    # A Unicode escape could spell a marker too.
    return "\\u" in text or any(each.marker in text for each in READINGS)


@lru_cache(maxsize=CACHED_POLICIES_MAX)
def _first_ambiguity(document: str, *, of_resource: bool) -> str:
    statements = enumerate(readable_statements(document, of_resource), 1)
    return next((f"statement {number}: {text}" for number, each in statements for text in ambiguities(each)), "")
