"""Parses and evaluates policies in IAM's language.

An identity policy applies to its user; a table's resource policy names its principals. The default is deny, and an
explicit Deny overrides any Allow. Source: IAM's reference of JSON policy elements and of its evaluation logic.

A `Context` maps condition keys to their values. That of a `principal` has only the keys which describe the user.
Callers pick the statements for a request with `applies` (and `names` in a resource policy), and pass them to `verdict`.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from functools import lru_cache
from typing import Any

import orjson

from trizone.dynamo.access.policy_conditions import Condition, ConditionError, Context, conditions_of
from trizone.dynamo.access.wildcards import Glob, filled, glob, variables, without_variables
from trizone.dynamo.errors import ApiError, validation

POLICY_SIZE_MAX = 20 * 1024
"""Bytes of UTF-8, blanks included."""
PATTERN_SIZE_MAX = 2_048
STATEMENTS_MAX = 100
VERSIONS = ("2012-10-17", "2008-10-17")
PRINCIPAL_VARIABLES = ("aws:username", "aws:userid", "aws:principalarn", "aws:principalaccount")
"""The variables allowed in a Resource. They are constant for a user."""

_MEMBERS = frozenset({"Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Principal", "Condition"})
_ACTION = re.compile(r"\*|[a-zA-Z0-9*?-]+:[a-zA-Z0-9*?]+")
_USER_OR_ACCOUNT = re.compile(r"\*|\d{12}|arn:aws[a-z-]*:iam::\d{12}:(root|user/[\w+=,.@*?/-]+)")
_ROLE = r"arn:aws[a-z-]*:(iam::\d{12}:role|sts::\d{12}:(assumed-role|federated-user))/[\w+=,.@/-]+"
_PRINCIPALS = {
    "AWS": (re.compile(f"{_USER_OR_ACCOUNT.pattern}|{_ROLE}"), "user, role, account or *"),
    "Service": (re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)+"), "service, such as glue.amazonaws.com"),
}
"""The members of a Principal, with the form of their values and its description."""


class Verdict(Enum):
    """The result of policy evaluation."""

    NOTHING = "no policy allows it"
    ALLOW = "allowed"
    DENY = "denied"


@dataclass(frozen=True, slots=True)
class Patterns:
    """The wildcard patterns of an Action or Resource. `inverted` stands for NotAction or NotResource."""

    texts: tuple[str, ...]
    inverted: bool = False

    def match(self, value: str, context: Context) -> bool:
        """Return whether `value` matches. Variables get their values from `context`."""
        found = any(
            text is not None and glob(text).matches(value) for text in (filled(each, context) for each in self.texts)
        )
        return found != self.inverted

    def match_prefix(self, prefix: str, context: Context, *, every: bool) -> bool:
        """Return whether some value with this prefix may match or, with `every`, whether all such values must."""
        texts = [text for each in self.texts if (text := filled(each, context)) is not None]
        # `covers`: all values with the prefix match the pattern; `overlaps`: some do. Inversion swaps the two, since
        # all values match a NotResource exactly if none matches its patterns.
        test = Glob.covers if every != self.inverted else Glob.overlaps
        return any(test(glob(text), prefix) for text in texts) != self.inverted


@dataclass(frozen=True, slots=True)
class Statement:
    """One statement. `actions` are in lower case; `principals` is None in the policy of a user.

    It `is_current` if its policy has the Version in which IAM knows variables.
    """

    deny: bool
    actions: Patterns
    resources: Patterns
    conditions: tuple[Condition, ...] = ()
    principals: tuple[str, ...] | None = None
    is_current: bool = field(default=True, compare=False)

    def applies(self, action: str, resource: str, principal: Context) -> bool:
        """Return whether the statement matches this action and resource, ignoring conditions."""
        if not self.actions.match(action.lower(), principal):
            return False
        if action.startswith("s3:") and "/" in resource:  # the resource is a key prefix and a star
            # An Allow must cover every object under the prefix, while a Deny applies if it hits any.
            return self.resources.match_prefix(resource.removesuffix("*"), principal, every=not self.deny)
        return self.resources.match(resource, principal)

    def names(self, arn: str, account: str) -> bool:
        """Return whether a resource policy's statement names the user with this ARN.

        As in IAM, an Allow for the whole account does not: it delegates to the users' own policies.
        """
        for principal in self.principals or ():
            if principal == "*" or glob(principal).matches(arn):
                return True
            if self.deny and principal in (account, f"arn:aws:iam::{account}:root"):
                return True
        return False

    @property
    def roles_and_services(self) -> list[str]:
        """The principals that never match, because only users sign requests here."""
        return [each for each in self.principals or () if _USER_OR_ACCOUNT.fullmatch(each) is None]

    def bound(self, principal: Context) -> Statement:
        """Return the statement with the principal's variables substituted in its conditions."""
        return replace(self, conditions=tuple(condition.bound(principal) for condition in self.conditions))

    def as_in_iam(self) -> Statement:
        """Return the statement as IAM reads it, for which variables are plain text unless it `is_current`."""
        if self.is_current:
            return self
        resources = replace(self.resources, texts=tuple(map(without_variables, self.resources.texts)))
        return replace(self, resources=resources, conditions=tuple(each.literal() for each in self.conditions))

    def holds(self, context: Context) -> bool:
        """Return whether the request fulfils the conditions."""
        # `strict`: if a key has several values and no quantifier, an Allow needs all to match, and a Deny any.
        return all(condition.holds(context, strict=not self.deny) for condition in self.conditions)


type Policy = tuple[Statement, ...]


def condition_keys(statements: Iterable[Statement]) -> frozenset[str]:
    """Return the condition keys that the statements use, also as variables, in lower case."""
    return frozenset().union(*(condition.keys for statement in statements for condition in statement.conditions))


def verdict(statements: Iterable[Statement], context: Context) -> Verdict:
    """Evaluate the statements that apply to a request."""
    found = Verdict.NOTHING
    for statement in statements:
        if statement.holds(context):
            if statement.deny:
                return Verdict.DENY
            found = Verdict.ALLOW
    return found


# --- documents ---


@lru_cache(maxsize=1_024)
def policy_of(document: str, *, of_resource: bool = False) -> Policy:
    """Parse a policy document. `of_resource` selects a resource policy, which has principals. Raises
    ValidationException with the reason.
    """
    if len(document.encode()) > POLICY_SIZE_MAX:
        kind = "Resource-based policy document" if of_resource else "The policy document"
        raise validation(f"{kind} is larger than {POLICY_SIZE_MAX} bytes")
    try:
        content = orjson.loads(document)
    except orjson.JSONDecodeError:
        raise _invalid("it is not JSON") from None
    if not isinstance(content, dict) or not isinstance(content.get("Statement"), list | dict):
        raise _invalid("it has no Statement")
    unknown = sorted(set(content) - {"Version", "Id", "Statement"})
    if unknown:
        raise _invalid(f"it has an unknown member: {unknown[0]}")
    if content.get("Version", VERSIONS[0]) not in VERSIONS:
        raise _invalid(f"its Version is not {VERSIONS[0]}")
    statements = content["Statement"]
    statements = [statements] if isinstance(statements, dict) else statements
    if len(statements) > STATEMENTS_MAX:
        raise _invalid(f"it has more than {STATEMENTS_MAX} statements")
    parsed = (_statement(each, f"statement {number}", of_resource) for number, each in enumerate(statements, 1))
    return tuple(replace(each, is_current=content.get("Version") == VERSIONS[0]) for each in parsed)


def _statement(content: Any, place: str, of_resource: bool) -> Statement:
    """Parse one statement. `place` names it in error messages, as in "statement 2"."""
    if not isinstance(content, dict):
        raise _invalid(f"{place} is not an object")
    unknown = sorted(set(content) - _MEMBERS)
    if unknown:
        raise _invalid(f"{place} has an unknown member: {unknown[0]}")
    if content.get("Effect") not in ("Allow", "Deny"):
        raise _invalid(f"the Effect of {place} is neither Allow nor Deny")
    actions = _patterns(content, "Action", place)
    for text in actions.texts:
        if _ACTION.fullmatch(text) is None:
            raise _invalid(f"{place} has an invalid Action: {text!r}")
    resources = _patterns(content, "Resource", place)
    for text in resources.texts:
        _check_resource(text, place)
    try:
        conditions = conditions_of(content.get("Condition", {}))
    except ConditionError as error:
        raise _invalid(f"in {place}, {error}") from None
    return Statement(
        content["Effect"] == "Deny",
        Patterns(tuple(text.lower() for text in actions.texts), actions.inverted),
        resources,
        conditions,
        _principals(content, place, of_resource),
    )


def _patterns(content: dict[str, Any], name: str, place: str) -> Patterns:
    """Parse the member `name` or its negation, such as NotAction. Exactly one of the two must be present."""
    given = [each for each in (name, f"Not{name}") if each in content]
    if len(given) != 1:
        raise _invalid(f"{place} must have either {name} or Not{name}")
    texts = _texts(content[given[0]])
    if not texts or any(len(text) > PATTERN_SIZE_MAX for text in texts):
        raise _invalid(f"the {given[0]} of {place} must be one or more strings of up to {PATTERN_SIZE_MAX} characters")
    return Patterns(texts, inverted=given[0] != name)


def _check_resource(text: str, place: str) -> None:
    if text != "*" and not text.startswith("arn:") and not text.startswith("*"):
        raise _invalid(f"{place} has a Resource that is not an ARN: {text!r}")
    odd = [name for name in variables(text) if name not in PRINCIPAL_VARIABLES]
    if odd:
        raise _invalid(f"{place} has a variable in a Resource that is not allowed there: {odd[0]}")


def _principals(content: dict[str, Any], place: str, of_resource: bool) -> tuple[str, ...] | None:
    """Parse the Principal, which a resource policy must have. Return None for a user's policy, which must not."""
    if not of_resource:
        if "Principal" in content:
            raise _invalid(f"{place} has a Principal, which only a table's policy has")
        return None
    principal = content.get("Principal")
    kinds = {"AWS": "*"} if principal == "*" else principal
    if not (isinstance(kinds, dict) and kinds and all(kind in _PRINCIPALS and _texts(kinds[kind]) for kind in kinds)):
        raise _invalid(f'the Principal of {place} must be "*", {{"AWS": …}} or {{"Service": …}}')
    for kind, given in kinds.items():
        form, description = _PRINCIPALS[kind]
        for text in _texts(given):
            if form.fullmatch(text) is None:
                raise _invalid(f"{place} has a Principal that is not a {description}: {text!r}")
    return tuple(text for given in kinds.values() for text in _texts(given))


def _texts(value: Any) -> tuple[str, ...]:
    """Return a non-empty string, or a list of such strings, as a tuple. Return () for anything else."""
    several: Sequence[Any] = value if isinstance(value, list) else [value]
    return tuple(several) if all(isinstance(each, str) and each for each in several) else ()


def _invalid(detail: str) -> ApiError:
    return validation(f"Invalid policy document: {detail}")
