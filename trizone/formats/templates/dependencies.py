"""Finds the dependencies between a CloudFormation template's resources, and the order in which to deploy them.

`names` has the template's resources and the evaluator of its expressions. Each `work.spend` charges a budget, and
raises TemplateLimitError for a template that takes too long. That error is never ignored.
"""

import graphlib
from collections.abc import Collection, Iterator
from typing import Any

from trizone.formats.templates import kinds
from trizone.formats.templates.document import listed, members
from trizone.formats.templates.errors import TemplateError, TemplateLimitError
from trizone.formats.templates.intrinsics import SUBSTITUTION, function_of
from trizone.formats.templates.names import StackNames


def ordered_dependencies(names: StackNames, supported: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Return the dependencies of each resource in `supported`, in the order of deployment. Raises TemplateError.

    Only supported resources are deployed and listed, but a dependency through a skipped resource counts too.
    """
    direct: dict[str, set[str]] = {}
    needs: dict[str, tuple[str, ...]] = {}
    for start in supported:
        seen: set[str] = set()
        waiting = [start]
        while waiting:
            current = waiting.pop()
            if current not in direct:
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
    """Return the existing resources that this one names. With `strict`, an undefined name in DependsOn is an error."""
    resource = members(names.resources[logical_id])
    named = {each for each in listed(resource.get("DependsOn")) if isinstance(each, str)}
    # A transform, such as SAM's, may add resources that the template does not define itself.
    made_later = "Transform" in names.evaluator.template or "Fn::Transform" in names.resources
    missing = sorted(each for each in named if each not in names.resources)
    if strict and missing and not made_later:
        reason = f"Template format error: Unresolved resource dependencies [{', '.join(missing)}]"
        raise TemplateError(f"{reason} in the Resources block of the template", ("Resources", logical_id, "DependsOn"))
    named.update(each.partition(".")[0].strip() for each in referred(names, resource.get("Properties")))
    return {
        each
        for each in named
        if each in names.resources and _truth(names, members(names.resources[each]).get("Condition")) is not False
    }


def referred(names: StackNames, node: Any) -> Iterator[str]:
    """Yield the names that an expression refers to, except in a branch of Fn::If that is not taken."""
    names.evaluator.work.spend((), characters=len(node) if isinstance(node, str) else 0)
    function = function_of(node)
    arguments: Any = listed(node[function]) if function else None
    match function, arguments:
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
            names.evaluator.work.spend((), steps=0, characters=len(text))
            variables = members(rest[0]) if rest else {}
            yield from (each for each in SUBSTITUTION.findall(text) if each not in variables)
            yield from referred(names, rest)
        case "Fn::If", [condition, yes, no]:
            holds = _truth(names, condition)
            if holds is None:
                yield from referred(names, [yes, no])
            else:
                yield from referred(names, yes if holds else no)
        case _ if isinstance(node, dict | list):
            children = node.values() if isinstance(node, dict) else node
            for each in children:
                yield from referred(names, each)


def _nested_export(names: StackNames, imported: Any) -> str:
    """Return the key of the nested stack's output that supplies an Fn::ImportValue, or "" if none does."""
    # The exports of nested stacks have been merged into this template's outputs, and have the key `kinds.PATH`.
    if not any(kinds.PATH in members(each) for each in members(names.evaluator.template.get("Outputs")).values()):
        return ""
    try:
        return names.nested_export(names.evaluator.text(imported, ()))
    except TemplateLimitError:
        raise
    except TemplateError:
        return ""  # reported if the value is needed


def _truth(names: StackNames, condition: Any) -> bool | None:
    """Evaluate a condition. Return None if there is none, or if it cannot be evaluated."""
    try:
        return None if condition is None else names.evaluator.condition(condition, ())
    except TemplateLimitError:
        raise
    except TemplateError:
        return None
