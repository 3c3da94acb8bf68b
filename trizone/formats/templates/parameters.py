"""A CloudFormation template's parameters: their declarations, types and constraints."""

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from trizone.formats.templates.document import TemplateDocument, listed, members, number_or_text
from trizone.formats.templates.errors import TemplateError, WorkAllowance

# An AllowedPattern is not checked if it is longer, may take more comparisons, or has any of the syntax in `_UNCHECKED`.
MAX_PATTERN: Final = 1_000
MAX_COMPARISONS: Final = 20_000_000
COMPARISONS_PER_STEP: Final = 5_000
# Repeated groups, flags, escapes that make wide ranges, and Java's operations on sets.
_UNCHECKED: Final = re.compile(r"\)[*+{]|\(\?[^:=!]|\\[uUN]|\[\[|&&|\|\||--|~~")


def as_text(value: object) -> str:
    """Return CloudFormation's spelling of a scalar."""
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
        """Whether the value comes from Parameter Store. The default is then its name there, not the value."""
        return self.type.startswith("AWS::SSM::Parameter::Value")

    def value(self, text: str, work: WorkAllowance) -> Any:
        """Check `text` against the constraints, and return the value that `Ref` gives. Raises TemplateError.

        The messages are CloudFormation's, and never show the value.
        """
        is_list = "List" in self.type
        items = [each.strip() for each in text.split(",")] if is_list else [text]
        if not self.from_ssm:
            for item in items:
                if broken := self._broken_rule(item, work):
                    if own := self.declaration.get("ConstraintDescription"):
                        broken = f"failed to satisfy constraint: {own}"
                    raise TemplateError(f"Parameter '{self.name}' {broken}", ("Parameters", self.name))
        values = [number_or_text(each) for each in items] if "Number" in self.type else items
        return values if is_list else values[0]

    def _broken_rule(self, text: str, work: WorkAllowance) -> str:
        """Return the message for the first constraint that the text violates, or "" if there is none."""
        rules = self.declaration
        allowed = listed(rules.get("AllowedValues"))
        work.spend(("Parameters", self.name), 1 + len(allowed))
        if "Number" in self.type:
            number = _number(text)
            if math.isnan(number):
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
        pattern = rules.get("AllowedPattern")
        if pattern and self._mismatches(as_text(pattern), text, work):
            return f"must match pattern {pattern}"
        return ""

    def _mismatches(self, pattern: str, text: str, work: WorkAllowance) -> bool:
        """Return whether the text is known not to match the pattern.

        `re` backtracks and cannot be interrupted, so it gets only patterns whose worst case is small.
        """
        if len(pattern) > MAX_PATTERN or not pattern.isascii() or _UNCHECKED.search(pattern):
            return False
        work.spend(("Parameters", self.name), len(pattern))
        repeats = sum(map(pattern.count, "*+{"))
        choices = sum(map(pattern.count, "?|"))
        # The worst case tries each way to divide the text among the repeats, with each combination of choices.
        comparisons = math.comb(len(text) + repeats, repeats) * 2**choices * len(pattern) * (len(text) + 1)
        if comparisons > MAX_COMPARISONS:
            return False
        work.spend(("Parameters", self.name), comparisons // COMPARISONS_PER_STEP)
        try:
            return not re.fullmatch(pattern, text, re.ASCII)
        except re.error, OverflowError, RecursionError:
            return False


def _number(value: object) -> float:
    """Parse a finite number. For anything else return NaN, which fails every comparison."""
    try:
        number = float(str(value))
    except ValueError:
        return math.nan
    return number if math.isfinite(number) else math.nan


def declared_parameters(document: TemplateDocument) -> dict[str, TemplateParameter]:
    """Return the template's parameters by name, in the template's order."""
    found = {}
    for name, declaration in members(members(document.data).get("Parameters")).items():
        if name == "Fn::Transform":
            continue
        if not isinstance(members(declaration).get("Type"), str):
            raise document.locate(TemplateError("Every parameter needs a Type.", ("Parameters", name)))
        default = declaration.get("Default")
        has_default = default is not None and not isinstance(default, dict)
        found[name] = TemplateParameter(
            name,
            declaration["Type"],
            ",".join(map(as_text, listed(default))) if has_default else None,
            as_text(declaration.get("NoEcho")).lower() == "true",
            as_text(declaration.get("Description") or ""),
            declaration,
        )
    return found
