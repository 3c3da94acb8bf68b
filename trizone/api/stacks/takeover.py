"""Moves resources from a nested CloudFormation stack to another stack that declares them too. Pure.

Trizone deploys a nested template as part of its parent's stack. Release 0.3.0 skipped nested stacks and Amplify's
tables, so scripts written for it deploy the parent, and then the nested template as a second stack.
The second deployment adopts what the parent has made for that template. Once all its steps have succeeded, the parent
forgets those resources and exports, so at no time may both stacks delete one. From then on the parent skips them, as it
does if the nested template was deployed first.

`site` is a snapshot of the cluster, and `site.adoption.nested` has the result of `nested_parts` for other stacks. A
resource's `physical_id` is its name, and its `fixed_id`, such as a TableId, tells it from a later one of that name.
"""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from trizone.api.stacks.adoption import adoption_record
from trizone.api.stacks.mapping_provider import is_duplicate
from trizone.api.stacks.model import TABLE_TYPES, Stack, StackResource, is_same
from trizone.api.stacks.provider import NestedParts, Provider, Site
from trizone.api.stacks.table_provider import own_table
from trizone.formats.templates import kinds
from trizone.formats.templates.document import members
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, parse


def nested_parts(stack: Stack, site: Site, exports: Mapping[str, str]) -> NestedParts | None:
    """Return what the stack has from nested templates and Amplify, or None if it has neither or cannot be resolved."""
    # Avoid parsing if possible. What came from a nested template is marked with the key `kinds.PATH`.
    if not any(mark in stack.input.template for mark in (kinds.PATH, *kinds.AMPLIFY_TABLES)):
        return None
    scope = StackScope(stack.name, site.region, site.account_id, stack.id)
    try:
        document = parse(stack.input.template)
        template = StackTemplate(document, scope, stack.input.parameters, exports.get, site.local_tables(stack))
    except TemplateError:
        return None
    resources = [each for name, each in stack.resources.items() if template.is_nested(name) and each.is_created]
    outputs = members(template.processed.get("Outputs"))
    names = {each.export for each in stack.outputs if each.export and kinds.PATH in members(outputs.get(each.key))}
    return NestedParts(stack.name, resources, names)


def taken_over(new: StackResource, provider: Provider, site: Site) -> StackResource | None:
    """Return the record that adopts the nested resource with which `new` would collide, or None.

    Raises PropertyError if that is a table with other keys.
    """
    candidates = (each for parts in site.adoption.nested for each in parts.resources)
    for nested in candidates:
        if new.type in TABLE_TYPES:
            if nested.physical_id != new.definition.get("TableName"):
                continue
            if table := own_table(nested, site):
                return adoption_record(new, table, site)
        elif nested.type == new.type and _collides(nested, new, provider, site):
            return replace(
                new,
                physical_id=nested.physical_id,
                fixed_id=nested.fixed_id,
                earlier=[*nested.earlier, nested.definition],  # deployed as an update from the parent's version
                is_created=True,
                is_adopting=True,
            )
    return None


def _collides(nested: StackResource, new: StackResource, provider: Provider, site: Site) -> bool:
    """Return whether `new` declares the same resource as the existing `nested` one. Neither is a table."""
    if new.type == kinds.MAPPING:
        return is_duplicate(nested, new.definition, site)
    return provider.exists(nested, site) and not provider.replaces(nested, new.definition)


def taken_parts(site: Site, resources: Collection[StackResource], exports: Collection[str] = ()) -> list[NestedParts]:
    """Return what each parent loses to a stack with these resources and exports."""
    adopted = {(each.physical_id, each.fixed_id) for each in resources if each.is_adopting}
    found = []
    for parts in site.adoption.nested:
        lost = [each for each in parts.resources if (each.physical_id, each.fixed_id) in adopted]
        found.append(NestedParts(parts.parent, lost, parts.exports.intersection(exports)))
    return [each for each in found if each.resources or each.exports]


def retention_warnings(taken: Collection[StackResource], successors: Collection[StackResource]) -> list[str]:
    """Return a warning for each table that its parent would retain, and that its new stack would delete."""
    retained = {each.fixed_id for each in taken if each.type in TABLE_TYPES and each.deletion_policy != "Delete"}
    return [
        f"The table {each.physical_id} is no longer retained. Give {each.logical_id} the DeletionPolicy Retain."
        for each in successors
        if each.type in TABLE_TYPES and each.fixed_id in retained and each.deletion_policy == "Delete"
    ]


def forget_parts(parent: Stack, parts: NestedParts, successor: str, now: float) -> None:
    """Remove these parts from the parent's records, with an event for each resource."""
    for resource in (*parent.resources.values(), *parent.replaced):
        if not any(is_same(resource, each) for each in parts.resources):
            continue
        parent.report("DELETE_SKIPPED", now, f"The stack {successor} has taken it over.", resource)
        parent.forget(resource)
    parent.outputs = [each for each in parent.outputs if each.export not in parts.exports]
