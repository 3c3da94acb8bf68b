"""Expands the `Fn::ForEach` loops of a CloudFormation template, as the transform `AWS::LanguageExtensions` does.

A loop is a mapping's member `Fn::ForEach::Name: [variable, collection, body]`. A value is unknown if only AWS or the
user could supply it. Each `work.spend` charges a budget, which stops loops that expand too far.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from trizone.formats.templates.document import LinedDict, LinedList, place_of
from trizone.formats.templates.errors import TemplateError, TemplatePath, UnknownValueError
from trizone.formats.templates.intrinsics import IntrinsicEvaluator
from trizone.formats.templates.parameters import as_text

LOOP: Final = "Fn::ForEach::"
_VARIABLE: Final = re.compile(r"([$&])\{([^${}]*)\}")


class LoopExpander:
    """The expander of one template's loops.

    A loop that makes no table is left out if its collection is unknown. `passed_over` has the error of each such loop.
    """

    def __init__(self, evaluator: IntrinsicEvaluator) -> None:
        self._evaluator = evaluator
        self.passed_over: list[TemplateError] = []

    def expand(self, node: Any, path: TemplatePath, bound: Mapping[str, str]) -> Any:
        """Return a copy of `node` with its loops expanded. `bound` has the enclosing loops' variables and values."""
        self._evaluator.work.spend(path, characters=len(node) if isinstance(node, str) else 0)
        if isinstance(node, list):
            items = LinedList()
            for at, each in enumerate(node):
                items.add(self.expand(each, (*path, at), bound), place_of(node, at))
            return items
        if isinstance(node, str) and self._takes_variables(path):
            return self._filled(node, path, bound)
        if not isinstance(node, dict):
            return node
        if len(node) == 1 and isinstance(node.get("Ref"), str) and node["Ref"] in bound:
            return self.expand(bound[node["Ref"]], path, {})
        result = LinedDict()
        self._add(result, node, path, bound)
        return result

    @staticmethod
    def _takes_variables(path: TemplatePath) -> bool:
        """Return whether loop variables are replaced in the string at `path`."""
        return path[-1] in ("Fn::Sub", "Ref", "Fn::GetAtt") or path[-2:] in (("Fn::Sub", 0), ("Fn::GetAtt", 0))

    def _add(self, result: LinedDict, node: dict[str, Any], path: TemplatePath, bound: Mapping[str, str]) -> None:
        """Add a mapping's expanded members to `result`. A loop adds its body's members once for each item."""
        for key, each in node.items():
            here = (*path, key)
            if key.startswith(LOOP):
                for item in self._collection(each, here, bound):
                    self._evaluator.work.spend(here)
                    variable, _, body = each
                    self._add(result, body, (*here, 2), {**bound, variable: item})
            elif (name := self._filled(key, here, bound)) in result:
                raise TemplateError(f"Fn::ForEach makes the key {name} twice.", here)
            else:
                result.put(name, self.expand(each, here, bound), place_of(node, key))

    def _collection(self, loop: Any, path: TemplatePath, bound: Mapping[str, str]) -> list[str]:
        """Check a loop's form, and return the items that it iterates over. Raises TemplateError."""
        match loop:
            case [str(), collection, dict(fragment)]:
                try:
                    items = self._evaluator.value(self.expand(collection, (*path, 1), bound), (*path, 1))
                except UnknownValueError as error:
                    is_nested = len(path) > 2  # not directly in a section
                    # A loop that may make a table must not be left out, because an update would delete that table.
                    if is_nested or re.search("(?i)dynamodb|SimpleTable|Fn::Transform", str(fragment)):
                        raise
                    self.passed_over.append(error)
                    return []
                if isinstance(items, list) and all(isinstance(each, str | int | float) for each in items):
                    return [as_text(each) for each in items]
        raise TemplateError("Fn::ForEach takes an identifier, a list of strings and a mapping.", path)

    def _filled(self, text: str, path: TemplatePath, bound: Mapping[str, str]) -> str:
        """Replace ${Name} with the loop variable's value, and &{Name} with only its letters and digits."""

        def replace(match: re.Match[str]) -> str:
            value = bound.get(match[2])
            self._evaluator.work.spend(path, characters=len(value or ""))
            if value is None:
                return match[0]
            return value if match[1] == "$" else re.sub("[^A-Za-z0-9]", "", value)

        self._evaluator.work.spend(path, steps=0, characters=len(text))
        return _VARIABLE.sub(replace, text) if bound else text
