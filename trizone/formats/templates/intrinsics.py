"""Evaluates intrinsic functions and conditions on demand, as CloudFormation's template reference defines them.

A result is None for AWS::NoValue, and `PENDING` if it needs a resource that is yet to be deployed. A value that only
AWS has raises UnknownValueError, unless the user gave a stand-in: a parameter with that value's name.
"""

import base64
import enum
import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, Protocol

from trizone.formats.templates.document import members
from trizone.formats.templates.errors import (
    TemplateError,
    TemplateLimitError,
    TemplatePath,
    UnknownValueError,
    WorkAllowance,
)
from trizone.formats.templates.parameters import as_text


class SpecialValue(enum.Enum):
    """What a resolved property may hold besides JSON's values."""

    PENDING = "(known after deployment)"


PENDING: Final = SpecialValue.PENDING
UNRESOLVED: Final = "Fn::TrizoneUnresolved"
"""The function that a loader puts in place of a value that it could not find. It takes [stand-in's name, reason]."""
SUBSTITUTION: Final = re.compile(r"\$\{([^${}]*)\}")
MAX_NESTING: Final = 100

_DYNAMIC: Final = re.compile(r"\{\{resolve:(ssm|ssm-secure|secretsmanager):([^{}]+)\}\}")


def has_pending(value: object) -> bool:
    """Return whether any part of the value is known only after deployment."""
    if isinstance(value, dict | list):
        return any(map(has_pending, value.values() if isinstance(value, dict) else value))
    return value is PENDING


def function_of(value: object) -> str:
    """Return the name of the intrinsic function that the value calls, or "" if it is no call."""
    if isinstance(value, dict) and len(value) == 1:
        (name,) = value
        if name == "Ref" or name.startswith("Fn::"):
            return str(name)
    return ""


class TemplateNames(Protocol):
    """The resolver of a template's names, which `names.py` implements. None is `AWS::NoValue`."""

    def reference(self, name: str, path: TemplatePath) -> Any: ...

    def attribute(self, logical_id: str, attribute: str, path: TemplatePath) -> Any: ...

    def imported(self, name: str, path: TemplatePath) -> Any: ...

    def stand_in(self, name: str, source: str, path: TemplatePath) -> str: ...


class IntrinsicEvaluator:
    """The evaluator of one template's expressions. Each step is charged to `work`."""

    def __init__(self, template: Mapping[str, Any], names: TemplateNames, work: WorkAllowance) -> None:
        self.template = template
        self.work = work
        self.secrets_read = 0  # counts the uses of NoEcho parameters, whose values no error may show
        self._names = names
        self._conditions: dict[str, bool] = {}
        self._active: list[TemplatePath] = []
        self._depth = 0

    def value(
        self, node: Any, path: TemplatePath, rescue: Callable[[UnknownValueError, TemplatePath], Any] | None = None
    ) -> Any:
        """Evaluate the expression `node`, which is at `path` in the template. Raises TemplateError.

        `rescue` is called at each level above an unknown value. It returns a replacement, or raises the error again.
        """
        self.work.spend(path, characters=len(node) if isinstance(node, str) else 0)
        self._depth += 1
        name = function_of(node)
        secrets_read = self.secrets_read
        try:
            if self._depth > MAX_NESTING:
                raise TemplateLimitError(f"References are nested more than {MAX_NESTING} levels deep.", path[:6])
            if name == "Fn::If":
                return self._if(node[name], (*path, name), rescue)
            plain = self._call(name, node[name], (*path, name)) if name else self._plain(node, path, rescue)
            if isinstance(plain, str) and "Fn::Join" not in path:  # a dynamic reference may span the joined parts
                return self._dynamic(plain, path)
            return plain
        except UnknownValueError as error:
            # The error quotes the unknown name. Hide that name if it was computed from a secret parameter.
            if self.secrets_read > secrets_read and _is_own_name(error, name, path):
                error = UnknownValueError("", "The name ****, made from a NoEcho value, is not known", path)
            if rescue is None:
                raise error from None
            return rescue(error, path)
        finally:
            self._depth -= 1

    def text(self, node: Any, path: TemplatePath) -> str:
        """Evaluate a string that must be known before anything is deployed."""
        value = self._scalar(self.value(node, path), path)
        if value is PENDING:
            raise TemplateError("This value cannot depend on a resource.", path)
        return str(value)

    def condition(self, name: Any, path: TemplatePath) -> bool:
        """Evaluate an entry of `Conditions`, and cache the result."""
        conditions = members(self.template.get("Conditions"))
        if not isinstance(name, str) or name not in conditions:
            self.work.spend(path, 1, len(str(name)))
            raise TemplateError(f"Template format error: Unresolved dependencies [{name}] in the Conditions.", path)
        if name not in self._conditions:
            with self.visiting(("Conditions", name)):
                self._conditions[name] = self._truth(conditions[name], ("Conditions", name))
        return self._conditions[name]

    @contextmanager
    def visiting(self, path: TemplatePath) -> Iterator[None]:
        """Track the evaluation of the definition at `path`. Raises TemplateError if the definition needs itself."""
        if path in self._active:
            circle = ", ".join(str(each[1]) for each in self._active[self._active.index(path) :])
            raise TemplateError(f"Circular dependency between {str(path[0]).lower()}: [{circle}]", path)
        if len(self._active) > MAX_NESTING // 2:
            raise TemplateLimitError(f"More than {MAX_NESTING // 2} definitions refer to each other in a row.", path)
        self._active.append(path)
        try:
            yield
        finally:
            self._active.pop()

    def _plain(self, node: Any, path: TemplatePath, rescue: Any) -> Any:
        """Evaluate the members of a node that is no function call, and drop those without a value."""
        if isinstance(node, list):
            elements = [self.value(each, (*path, at), rescue) for at, each in enumerate(node)]
            kept = [each for each in elements if each is not None]
            if node and not kept and rescue is not None:
                return None  # a property that has lost all its elements is dropped too
            return kept
        if not isinstance(node, dict):
            return node
        self.work.spend(path, steps=0, characters=sum(map(len, node)))
        if "Fn::Transform" in node:
            self._call("Fn::Transform", None, path)  # raises UnknownValueError
        values = {key: self.value(each, (*path, key), rescue) for key, each in node.items()}
        return {key: each for key, each in values.items() if each is not None}

    def _dynamic(self, text: str, path: TemplatePath) -> str:
        """Replace each dynamic reference, such as {{resolve:ssm:name}}, with its stand-in."""

        def replace(match: re.Match[str]) -> str:
            return self._names.stand_in(match[2], f"{match[0]} is kept in AWS", path)

        return _DYNAMIC.sub(replace, text) if "{{resolve:" in text else text

    def _call(self, name: str, argument: Any, path: TemplatePath) -> Any:
        match name:
            case "Ref":
                return self._names.reference(self.text(argument, path), path)
            case "Fn::GetAtt":
                return self._get_attribute(argument, path)
            case "Fn::Sub":
                return self._substitute(argument, path)
            case "Fn::Select":
                return self._select(argument, path)
            case "Fn::FindInMap":
                return self._find(argument, path)
            case "Fn::ImportValue":
                return self._names.imported(self.text(argument, path), path)
            case "Fn::GetAZs":
                region = self.text(argument or "", path) or self._names.reference("AWS::Region", path)
                return [f"{region}{zone}" for zone in "abc"]
            case "Fn::Equals" | "Fn::And" | "Fn::Or" | "Fn::Not":
                return self._logic(name, argument, path)
            case "Fn::Join" | "Fn::Split" | "Fn::Base64" | "Fn::Length" | "Fn::ToJsonString":
                value = self.value(argument, path)
                if name == "Fn::Length" and isinstance(value, list):
                    return len(value)
                return PENDING if has_pending(value) else self._compute(name, value, path)
            case "Fn::Transform":
                raise UnknownValueError("", "Fn::Transform is not run here; write its result into the template", path)
        if name == UNRESOLVED:
            stand_in, source = _arguments(argument, 2, "a name and a source", path)
            raise UnknownValueError(str(stand_in), str(source), path[:-1])
        raise UnknownValueError("", f"{name} is not a function that is known here", path)

    def _compute(self, name: str, value: Any, path: TemplatePath) -> Any:
        """Apply a function to its evaluated argument."""
        match name, value:
            case "Fn::Join", [str(delimiter), list(items)]:
                self.work.spend(path, len(items), len(delimiter) * len(items))
                return delimiter.join(self._scalar(each, path) for each in items)
            case "Fn::Split", [str(delimiter), str() | int() as text] if delimiter:
                self.work.spend(path, as_text(text).count(delimiter))
                return as_text(text).split(delimiter)
            case "Fn::Base64", _:
                return base64.b64encode(self._scalar(value, path).encode()).decode()
            case "Fn::ToJsonString", dict() | list():
                return self._scalar(json.dumps(value, separators=(",", ":"), ensure_ascii=False), path)
        wanted = {"Fn::Join": "a delimiter and a list", "Fn::Split": "a delimiter and a string"}.get(name, "a list")
        raise TemplateError(f"{name} takes {wanted}.", path)

    def _scalar(self, value: Any, path: TemplatePath) -> Any:
        """Convert an evaluated scalar to text. `PENDING` stays as it is."""
        if value is None:
            raise TemplateError("A string is needed here, but the value is nothing.", path)
        if isinstance(value, dict | list):
            kind = "a list" if isinstance(value, list) else "a mapping"
            raise TemplateError(f"A string is needed here, but the value is {kind}.", path)
        if value is PENDING:
            return value
        text = as_text(value)
        self.work.spend(path, steps=0, characters=len(text))
        return text

    def _if(self, argument: Any, path: TemplatePath, rescue: Any) -> Any:
        name, *_ = _arguments(argument, 3, "a condition's name and two values", path)
        branch = 1 if self.condition(name, path) else 2
        return self.value(argument[branch], (*path, branch), rescue)

    def _get_attribute(self, argument: Any, path: TemplatePath) -> Any:
        parts = argument if isinstance(argument, list) else [argument]
        logical_id, _, attribute = ".".join(self.text(each, path) for each in parts).partition(".")
        if not attribute:
            raise TemplateError("Fn::GetAtt takes a resource and an attribute.", path)
        return self._names.attribute(logical_id, attribute, path)

    def _substitute(self, argument: Any, path: TemplatePath) -> Any:
        """Evaluate Fn::Sub."""
        match argument:
            case str(text) | [str(text)]:
                variables: dict[str, Any] = {}
            case [str(text), dict(variables)]:
                pass
            case _:
                first = argument[0] if isinstance(argument, list) and argument else argument
                if function_of(first) == UNRESOLVED:
                    return self.value(first, path)
                raise TemplateError("Fn::Sub takes a string, or a string and a mapping of variables.", path)
        parts: list[Any] = SUBSTITUTION.split(text)  # literal text and names, in turn
        self.work.spend(path, len(parts), len(text))
        for at in range(1, len(parts), 2):
            name = parts[at].strip()
            if name.startswith("!"):  # ${!Name} is the literal text ${Name}
                value = f"${{{parts[at].replace('!', '', 1)}}}"
            elif name in variables:
                value = self.value(variables[name], (*path, 1, name))
            else:
                value = self._get_attribute(name, path) if "." in name else self._names.reference(name, path)
            parts[at] = self._scalar("" if value is None else value, path)
        return PENDING if PENDING in parts else "".join(parts)

    def _select(self, argument: Any, path: TemplatePath) -> Any:
        """Evaluate Fn::Select. In a literal list, only the chosen item is evaluated."""
        index, items = _arguments(argument, 2, "an index and a list", path)
        index = self.text(index, (*path, 0))
        is_literal = isinstance(items, list)
        if not is_literal:
            items = self.value(items, (*path, 1))
        if items is PENDING:
            return PENDING
        if not isinstance(items, list) or not re.fullmatch("[0-9]{1,9}", index):
            raise TemplateError("Fn::Select takes an index and a list.", path)
        at = int(index)
        if at >= len(items):
            raise TemplateError(f"Fn::Select cannot select nonexistent value at index {index}.", path)
        return self.value(items[at], (*path, 1, at)) if is_literal else items[at]

    def _find(self, argument: Any, path: TemplatePath) -> Any:
        """Evaluate Fn::FindInMap."""
        has_default = isinstance(argument, list) and len(argument) == 4 and "DefaultValue" in members(argument[3])
        keys = _arguments(argument[:3] if has_default else argument, 3, "a mapping's name and two keys", path)
        keys = [self.text(each, (*path, at)) for at, each in enumerate(keys)]
        found = self.template.get("Mappings")
        for key in keys:
            if key not in members(found) and {"Fn::Transform", UNRESOLVED} & members(found).keys():
                self.value(found, path)  # raises the reason why this part of the mapping is unknown
            found = members(found).get(key)
        if found is not None:
            with self.visiting(("Mappings", *keys)):
                return self.value(found, ("Mappings", *keys))
        if has_default:
            return self.value(argument[3]["DefaultValue"], (*path, 3, "DefaultValue"))
        # Mappings often have entries only for real accounts and regions, so let the user supply the missing value.
        name = "::".join(keys)
        return self._names.stand_in(name, f"Template error: Unable to get mapping for {name}", path)

    def _truth(self, node: Any, path: TemplatePath) -> bool:
        """Evaluate a condition's expression."""
        if isinstance(node, dict) and list(node) == ["Condition"]:
            self.work.spend(path)
            return self.condition(node["Condition"], path)
        text = self.text(node, path).lower()
        if text not in ("true", "false"):
            raise TemplateError("A condition must be true or false.", path)
        return text == "true"

    def _logic(self, name: str, argument: Any, path: TemplatePath) -> bool:
        """Evaluate Fn::Equals, Fn::Not, Fn::And or Fn::Or."""
        if name == "Fn::Equals":
            _arguments(argument, 2, "two values", path)
            left, right = (self.value(each, (*path, at)) for at, each in enumerate(argument))
            if has_pending([left, right]):
                raise TemplateError("A condition cannot depend on a resource.", path)
            return as_text("" if left is None else left) == as_text("" if right is None else right)
        if name == "Fn::Not":
            return not self._truth(_arguments(argument, 1, "one condition", path)[0], (*path, 0))
        if not isinstance(argument, list) or not argument:
            raise TemplateError(f"{name} takes a list of conditions.", path)
        decisive = name == "Fn::Or"  # one operand with this value decides the result
        unknown: UnknownValueError | None = None
        for at, each in enumerate(argument):
            try:
                if self._truth(each, (*path, at)) == decisive:
                    return decisive
            except UnknownValueError as error:  # a later one may still decide
                unknown = unknown or error
        if unknown:
            raise unknown
        return not decisive


def _is_own_name(error: UnknownValueError, function: str, path: TemplatePath) -> bool:
    """Return whether the expression at `path` itself computed the name that `error` reports as unknown.

    The ${Name} references of Fn::Sub do not count: they are literal text, so they cannot reveal a secret.
    """
    return error.path == path or (function != "Fn::Sub" and error.path == (*path, function))


def _arguments(argument: Any, count: int, wanted: str, path: TemplatePath) -> list[Any]:
    if not isinstance(argument, list) or len(argument) != count:
        raise TemplateError(f"{path[-1]} takes a list of {wanted}.", path)
    return argument
