"""Parses and evaluates the Condition element of a policy statement.

Source: IAM's reference of JSON policy elements. Trizone is stricter in one case: for a multivalued key without
ForAllValues or ForAnyValue, an Allow needs all values to match, and a Deny any.

`wanted` are the policy's values. They may have variables such as ${aws:username}, which `filled` substitutes; it
returns None if one has no single value.
"""

import ipaddress
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from decimal import Decimal, InvalidOperation
from operator import eq, ge, gt, le, lt
from typing import Any, Literal

from trizone.dynamo.access.wildcards import filled, glob, variables, without_variables

type Quantifier = Literal["", "ForAllValues", "ForAnyValue"]
type Context = Mapping[str, tuple[str, ...]]
"""A request's condition keys, in lower case, with their values. Keys without a known value are absent."""

type _Fits = Callable[[str, str], bool]
"""Whether a request's value matches a policy's value."""


class ConditionError(Exception):
    """An invalid condition. The message is a sentence fragment."""


def _same_in_any_case(value: str, wanted: str) -> bool:
    return value.casefold() == wanted.casefold()


def _alike(value: str, wanted: str) -> bool:
    return glob(wanted).matches(value)


def _in_network(value: str, wanted: str) -> bool:
    try:
        return ipaddress.ip_address(value) in ipaddress.ip_network(wanted, strict=False)
    except ValueError:
        return False


def _number(text: str) -> Decimal | None:
    try:
        number = Decimal(text)
    except InvalidOperation:
        return None
    return number if number.is_finite() else None


def _time(text: str) -> Decimal | None:
    """Parse epoch seconds or ISO 8601 into seconds since the epoch."""
    number = _number(text)
    if number is not None:
        return number
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    return Decimal((moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp())


def _compared(read: Callable[[str], Decimal | None], holds: Callable[[Decimal, Decimal], bool]) -> _Fits:
    def fits(value: str, wanted: str) -> bool:
        left, right = read(value), read(wanted)
        return left is not None and right is not None and holds(left, right)

    return fits


_ORDERS = {"Equals": eq, "LessThan": lt, "LessThanEquals": le, "GreaterThan": gt, "GreaterThanEquals": ge}
_FITS: dict[str, _Fits] = {
    "StringEquals": eq,
    "StringEqualsIgnoreCase": _same_in_any_case,
    "StringLike": _alike,
    "ArnEquals": _alike,
    "ArnLike": _alike,
    "Bool": _same_in_any_case,
    "IpAddress": _in_network,
    **{f"Numeric{order}": _compared(_number, holds) for order, holds in _ORDERS.items()},
    **{f"Date{order}": _compared(_time, holds) for order, holds in _ORDERS.items()},
}
# The operators whose values may have wildcards.
_WILD = frozenset({"StringLike", "ArnLike", "ArnEquals"})
_NEGATED = {
    "StringNotEquals": "StringEquals",
    "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
    "StringNotLike": "StringLike",
    "ArnNotEquals": "ArnEquals",
    "ArnNotLike": "ArnLike",
    "NotIpAddress": "IpAddress",
    "NumericNotEquals": "NumericEquals",
    "DateNotEquals": "DateEquals",
}
# By the start of an operator's name: a test of a policy's value, and what to say that the value must be.
_CHECKS: dict[str, tuple[Callable[[str], bool], str]] = {
    "Bool": (lambda text: text.lower() in ("true", "false"), "true or false"),
    "Null": (lambda text: text.lower() in ("true", "false"), "true or false"),
    "IpAddress": (lambda text: _is_network(text), "an IP address or a range such as 10.0.0.0/8"),
    "Numeric": (lambda text: _number(text) is not None, "a number"),
    "Date": (lambda text: _time(text) is not None, "a time in ISO-8601's form or seconds since the epoch"),
}


@dataclass(frozen=True, slots=True)
class Condition:
    """One key under one operator. `operator` is never a negated one: `negated` says so. `key` is in lower case."""

    quantifier: Quantifier
    operator: str
    negated: bool
    if_exists: bool
    key: str
    wanted: tuple[str, ...]
    keys: frozenset[str]
    """`key`, and the variables in the values."""

    def holds(self, context: Context, *, strict: bool) -> bool:
        """Return whether the request fulfils the condition.

        With `strict`, as for an Allow, all values of a key without a quantifier must match.
        """
        values = context.get(self.key)
        if self.operator == "Null":
            return any((want.lower() == "true") == (not values) for want in self.wanted)
        if not values:
            # A missing key passes IfExists, ForAllValues, and a negated operator without a quantifier.
            return self.if_exists or self.quantifier == "ForAllValues" or (self.negated and not self.quantifier)
        found = [self._fits(value, context) != self.negated for value in values]
        if self.quantifier:
            return all(found) if self.quantifier == "ForAllValues" else any(found)
        return all(found) if strict else any(found)

    def _fits(self, value: str, context: Context) -> bool:
        fits, wild = _FITS[self.operator], self.operator in _WILD
        for each in self.wanted:
            want = filled(each, context, wild=wild)
            if want is not None and fits(value, want):
                return True
        return False

    def bound(self, context: Context) -> Condition:
        """The condition with the variables in `context` substituted, for reuse by requests with that context."""
        known = tuple(self._bound_value(each, context) for each in self.wanted)
        return self if known == self.wanted else replace(self, wanted=known)

    def _bound_value(self, wanted: str, context: Context) -> str:
        """Return the value with its variables substituted, or unchanged where doing so early would be wrong.

        That is so if `context` lacks a variable, since a request may have a value in place of its default. It is also
        so if the result looks like a variable, since each request substitutes again.
        """
        if not context.keys() >= set(variables(wanted)):
            return wanted
        text = filled(wanted, context, wild=self.operator in _WILD)
        return text if text and "${" not in text else wanted

    def literal(self) -> Condition:
        """Return the condition in which variables are plain text."""
        return replace(self, wanted=tuple(map(without_variables, self.wanted)), keys=frozenset({self.key}))


def conditions_of(document: Any) -> tuple[Condition, ...]:
    """The conditions of a statement's Condition, all of which have to hold. Raises ConditionError."""
    if not isinstance(document, dict):
        raise ConditionError("Condition must be an object")
    return tuple(
        _condition(operator, key, wanted)
        for operator, keys in document.items()
        for key, wanted in _members(operator, keys).items()
    )


def _members(operator: str, keys: Any) -> dict[str, Any]:
    if not isinstance(keys, dict) or not keys:
        raise ConditionError(f"the condition operator {operator} must be an object with keys")
    return keys


def _condition(name: str, key: str, wanted: Any) -> Condition:
    """Parse one key under an operator's full `name`, such as ForAnyValue:StringNotLikeIfExists."""
    quantifier, found, operator = name.rpartition(":")
    if found and quantifier not in ("ForAllValues", "ForAnyValue"):
        raise ConditionError(f"there is no condition operator {name}")
    if_exists = operator.endswith("IfExists")
    operator = operator.removesuffix("IfExists")
    base = _NEGATED.get(operator, operator)
    if (base not in _FITS and base != "Null") or (base == "Null" and (quantifier or if_exists)):
        raise ConditionError(f"there is no condition operator {name}")
    texts = tuple(_text(key, each) for each in (wanted if isinstance(wanted, list) else [wanted]))
    if not texts:
        raise ConditionError(f"the condition key {key} has no values")
    for kind, (check, told) in _CHECKS.items():
        if base.startswith(kind):
            for text in texts:
                if "${" not in text and not check(text):
                    raise ConditionError(f"{text!r} for the condition key {key} is not {told}")
    keys = frozenset({key.lower(), *(name for text in texts for name in variables(text))})
    return Condition(quantifier, base, base != operator, if_exists, key.lower(), texts, keys)  # type: ignore[arg-type]


def _text(key: str, value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int | float):
        return str(value)
    if isinstance(value, str):
        return value
    raise ConditionError(f"a value of the condition key {key} is no text, number, true or false")


def _is_network(text: str) -> bool:
    try:
        ipaddress.ip_network(text, strict=False)
    except ValueError:
        return False
    return True
