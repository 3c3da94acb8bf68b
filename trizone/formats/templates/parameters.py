"""A template's parameters: their declarations, types and constraints."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from trizone.formats.templates.document import TemplateDocument, listed, members, number_or_text
from trizone.formats.templates.errors import TemplateError, WorkAllowance

MAX_PATTERN: Final = 1_000
MAX_COMPARISONS: Final = 20_000_000
COMPARISONS_PER_STEP: Final = 5_000
# Repeated groups, flags, escapes that make wide ranges, and Java's operations on sets.
_UNCHECKED: Final = re.compile(r"\)[*+{]|\(\?[^:=!]|\\[uUN]|\[\[|&&|\|\||--|~~")


def as_text(value: object) -> str:
    """CloudFormation's spelling of a scalar."""
    return str(value).lower() if isinstance(value, bool) else str(value)


@dataclass(frozen=True)
class TemplateParameter:
    """A declaration in `Parameters`. The default of a list has commas between its items."""

    name: str
    type: str
    default: str | None
    no_echo: bool
    description: str
    declaration: Mapping[str, Any]

    @property
    def from_ssm(self) -> bool:
        """Then the default is the name of the value in Parameter Store, not the value."""
        return self.type.startswith("AWS::SSM::Parameter::Value")

    def value(self, text: str, work: WorkAllowance) -> Any:
        """What `Ref` gives. The messages are CloudFormation's, and never show the value."""
        is_list = "List" in self.type
        items = [each.strip() for each in text.split(",")] if is_list else [text]
        for item in () if self.from_ssm else items:
            if broken := self._broken_rule(item, work):
                if own := self.declaration.get("ConstraintDescription"):
                    broken = f"failed to satisfy constraint: {own}"
                raise TemplateError(f"Parameter '{self.name}' {broken}", ("Parameters", self.name))
        values = [number_or_text(each) for each in items] if "Number" in self.type else items
        return values if is_list else values[0]

    def _broken_rule(self, text: str, work: WorkAllowance) -> str:
        rules = self.declaration
        allowed = listed(rules.get("AllowedValues"))
        work.spend(("Parameters", self.name), 1 + len(allowed))
        if "Number" in self.type:
            if math.isnan(number := _number(text)):
                return "must be a number."
            if number < _number(rules.get("MinValue")):
                return f"must be a number not less than {rules['MinValue']}"
            if number > _number(rules.get("MaxValue")):
                return f"must be a number not greater than {rules['MaxValue']}"
        elif len(text) < _number(rules.get("MinLength")):
            return f"must contain at least {rules['MinLength']} characters"
        elif len(text) > _number(rules.get("MaxLength")):
            return f"must contain at most {rules['MaxLength']} characters"
        if allowed and text not in map(as_text, allowed):
            return f"must be one of AllowedValues: {', '.join(map(as_text, allowed[:20]))}"
        if (pattern := rules.get("AllowedPattern")) and self._mismatches(as_text(pattern), text, work):
            return f"must match pattern {pattern}"
        return ""

    def _mismatches(self, pattern: str, text: str, work: WorkAllowance) -> bool:
        """`re` backtracks and cannot be interrupted, so it gets only patterns whose worst case is small."""
        if len(pattern) > MAX_PATTERN or not pattern.isascii() or _UNCHECKED.search(pattern):
            return False
        work.spend(("Parameters", self.name), len(pattern))
        repeats, choices = (sum(map(pattern.count, signs)) for signs in ("*+{", "?|"))
        comparisons = math.comb(len(text) + repeats, repeats) * 2**choices * len(pattern) * (len(text) + 1)
        if comparisons > MAX_COMPARISONS:
            return False
        work.spend(("Parameters", self.name), comparisons // COMPARISONS_PER_STEP)
        try:
            return not re.fullmatch(pattern, text, re.ASCII)
        except (re.error, OverflowError, RecursionError):
            return False


def _number(value: object) -> float:
    """NaN, which fails every comparison, for what is no number."""
    try:
        number = float(str(value))
    except ValueError:
        return math.nan
    return number if math.isfinite(number) else math.nan


def declared_parameters(document: TemplateDocument) -> dict[str, TemplateParameter]:
    """By name, in the template's order."""
    found = {}
    for name, declaration in members(members(document.data).get("Parameters")).items():
        if name == "Fn::Transform":
            continue
        if not isinstance(members(declaration).get("Type"), str):
            raise document.locate(TemplateError("Every parameter needs a Type.", ("Parameters", name)))
        default = declaration.get("Default")
        found[name] = TemplateParameter(
            name,
            declaration["Type"],
            None if default is None or isinstance(default, dict) else ",".join(map(as_text, listed(default))),
            as_text(declaration.get("NoEcho")).lower() == "true",
            as_text(declaration.get("Description") or ""),
            declaration,
        )
    return found
