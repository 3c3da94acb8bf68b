"""Expands `Fn::ForEach`, of the transform `AWS::LanguageExtensions`."""

from __future__ import annotations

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
    """`passed_over` has the loops that make no table and whose collection is unknown."""

    def __init__(self, evaluator: IntrinsicEvaluator) -> None:
        self._evaluator = evaluator
        self.passed_over: list[TemplateError] = []

    def expand(self, node: Any, path: TemplatePath, bound: Mapping[str, str]) -> Any:
        self._evaluator.work.spend(path, 1, len(node) if isinstance(node, str) else 0)
        if isinstance(node, list):
            items = LinedList()
            for at, each in enumerate(node):
                items.add(self.expand(each, (*path, at), bound), place_of(node, at))
            return items
        if not isinstance(node, dict):
            return self._filled(node, path, bound) if isinstance(node, str) and self._is_sub(path) else node
        if len(node) == 1 and isinstance(node.get("Ref"), str) and node["Ref"] in bound:
            return self.expand(bound[node["Ref"]], path, {})
        result = LinedDict()
        self._add(result, node, path, bound)
        return result

    @staticmethod
    def _is_sub(path: TemplatePath) -> bool:
        return path[-1] in ("Fn::Sub", "Ref", "Fn::GetAtt") or path[-2:] in (("Fn::Sub", 0), ("Fn::GetAtt", 0))

    def _add(self, result: LinedDict, node: dict[str, Any], path: TemplatePath, bound: Mapping[str, str]) -> None:
        for key, each in node.items():
            here = (*path, key)
            if key.startswith(LOOP):
                for item in self._collection(each, here, bound):
                    self._evaluator.work.spend(here)
                    self._add(result, each[2], (*here, 2), {**bound, each[0]: item})
            elif (name := self._filled(key, here, bound)) in result:
                raise TemplateError(f"Fn::ForEach makes the key {name} twice.", here)
            else:
                result.put(name, self.expand(each, here, bound), place_of(node, key))

    def _collection(self, loop: Any, path: TemplatePath, bound: Mapping[str, str]) -> list[str]:
        match loop:
            case [str(), collection, dict(fragment)]:
                try:
                    items = self._evaluator.value(self.expand(collection, (*path, 1), bound), (*path, 1))
                except UnknownValueError as error:
                    if len(path) > 2 or re.search("(?i)dynamodb|SimpleTable|Fn::Transform", str(fragment)):
                        raise
                    self.passed_over.append(error)
                    return []
                if isinstance(items, list) and all(isinstance(each, str | int | float) for each in items):
                    return [as_text(each) for each in items]
        raise TemplateError("Fn::ForEach takes an identifier, a list of strings and a mapping.", path)

    def _filled(self, text: str, path: TemplatePath, bound: Mapping[str, str]) -> str:
        def replace(match: re.Match[str]) -> str:
            value = bound.get(match[2])
            self._evaluator.work.spend(path, 1, len(value or ""))
            return match[0] if value is None else value if match[1] == "$" else re.sub("[^A-Za-z0-9]", "", value)

        self._evaluator.work.spend(path, 0, len(text))
        return _VARIABLE.sub(replace, text) if bound else text
