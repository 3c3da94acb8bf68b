"""Which resources a resource refers to, and the order that follows from it."""

from __future__ import annotations

import graphlib
from collections.abc import Collection, Iterator
from typing import Any

from trizone.formats.templates import kinds
from trizone.formats.templates.document import listed, members
from trizone.formats.templates.errors import TemplateError, TemplateLimitError
from trizone.formats.templates.intrinsics import SUBSTITUTION, function_of
from trizone.formats.templates.names import StackNames


def ordered_dependencies(names: StackNames, supported: Collection[str]) -> dict[str, tuple[str, ...]]:
    """For each supported resource, those that it needs directly or through skipped ones. They come before it."""
    direct: dict[str, set[str]] = {}
    needs: dict[str, tuple[str, ...]] = {}
    for start in supported:
        seen, waiting = set[str](), [start]
        while waiting:
            if (current := waiting.pop()) not in direct:
                direct[current] = _direct(names, current, strict=current in supported)
            names.evaluator.work.spend(("Resources", start), 1, len(direct[current]))
            new = direct[current] - seen
            seen |= new
            waiting += [each for each in new if each not in supported]
        needs[start] = tuple(sorted(each for each in seen if each in supported))
    try:
        return {name: needs[name] for name in graphlib.TopologicalSorter(needs).static_order()}
    except graphlib.CycleError as error:
        circle = sorted(set(error.args[1]))
        reason = f"Circular dependency between resources: [{', '.join(circle)}]"
        raise TemplateError(reason, ("Resources", circle[0])) from None


def _direct(names: StackNames, logical_id: str, strict: bool) -> set[str]:
    resource = members(names.resources[logical_id])
    named = {each for each in listed(resource.get("DependsOn")) if isinstance(each, str)}
    made_later = "Transform" in names.evaluator.template or "Fn::Transform" in names.resources
    if strict and not made_later and (missing := sorted(named - names.resources.keys())):
        reason = f"Template format error: Unresolved resource dependencies [{', '.join(missing)}]"
        raise TemplateError(f"{reason} in the Resources block of the template", ("Resources", logical_id, "DependsOn"))
    named.update(each.partition(".")[0].strip() for each in referred(names, resource.get("Properties")))
    return {
        each
        for each in named
        if each in names.resources and _truth(names, members(names.resources[each]).get("Condition")) is not False
    }


def referred(names: StackNames, node: Any) -> Iterator[str]:
    """The names in references, without those in a branch that is not taken."""
    names.evaluator.work.spend((), 1, len(node) if isinstance(node, str) else 0)
    function = function_of(node)
    match function, listed(node[function]) if function else None:
        case "Ref" | "Fn::GetAtt", [str(name), *_]:
            yield name
        case "Ref" | "Fn::GetAtt", [dict(computed), *_]:
            try:
                yield names.evaluator.text(computed, ())
            except TemplateLimitError:
                raise
            except TemplateError:
                return  # reported if the value is needed
        case "Fn::ImportValue", [imported]:
            yield from referred(names, imported)
            if key := _nested_export(names, imported):
                with names.evaluator.visiting(("Outputs", key)):
                    found = list(referred(names, names.evaluator.template["Outputs"][key]["Value"]))
                yield from found
        case "Fn::Sub", [str(text), *rest]:
            names.evaluator.work.spend((), 0, len(text))
            yield from (each for each in SUBSTITUTION.findall(text) if not rest or each not in members(rest[0]))
            yield from referred(names, rest)
        case "Fn::If", [condition, yes, no]:
            holds = _truth(names, condition)
            yield from referred(names, [yes, no] if holds is None else yes if holds else no)
        case _ if isinstance(node, dict | list):
            for each in node.values() if isinstance(node, dict) else node:
                yield from referred(names, each)


def _nested_export(names: StackNames, imported: Any) -> str:
    if not any(kinds.PATH in members(each) for each in members(names.evaluator.template.get("Outputs")).values()):
        return ""
    try:
        return names.nested_export(names.evaluator.text(imported, ()))
    except TemplateLimitError:
        raise
    except TemplateError:
        return ""  # reported if the value is needed


def _truth(names: StackNames, condition: Any) -> bool | None:
    try:
        return None if condition is None else names.evaluator.condition(condition, ())
    except TemplateLimitError:
        raise
    except TemplateError:
        return None
