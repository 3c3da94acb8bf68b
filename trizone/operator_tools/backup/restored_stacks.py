"""Turns a stack of a cluster backup into one of the restored cluster, and finds what deploying it would change. Pure.

A CloudFormation stack records its resources as its last operation left them. A restore gives those records the new ids
and ARNs. It does not update them where it disables or omits something, such as a mapping: that is drift, which stays
until the template changes the property.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from trizone.api.stacks.model import TABLE_TYPES, Definition, PropertyError, Stack, StackOutput, StackResource
from trizone.api.stacks.planning import SETTLED, decide, outputs_of, values_of
from trizone.api.stacks.provider import Site
from trizone.api.stacks.table_definition import WITNESSES
from trizone.dynamo.errors import ApiError
from trizone.formats.templates.kinds import REPLICA
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, parse

UNFINISHED: Final = "The operation was under way when the cluster was backed up; run it again."


class Redeployment(NamedTuple):
    """What deploying a stack's own template again would do. `outputs` are None unless it keeps all tables."""

    changes: list[str]
    outputs: list[StackOutput] | None = None


def restored_stack(stack: Stack, translate: Callable[[str], str], regions: tuple[str, str], now: float) -> Stack:
    """Return the stack with new ids and ARNs, and without a running operation. `regions` are the former and the new."""
    # Translate the whole record as JSON text, except for the user's template.
    text = msgspec.json.encode(replace(stack, input=replace(stack.input, template=""))).decode()
    new = msgspec.json.decode(translate(text), type=Stack)
    new.input.template = stack.input.template
    new.revision = ""  # marks it as not stored in this cluster yet
    former_region, present_region = regions
    if former_region != present_region:
        _change_region(new, former_region, present_region)
    if new.is_busy:
        new.interrupt(now, UNFINISHED)
    return new


def _change_region(stack: Stack, former: str, present: str) -> None:
    """Swap the former and the present region in the records of the stack's global tables.

    The present region may have been one of their replicas. If it stayed recorded as one, a later update could try to
    delete that replica, which is now the table itself.
    """
    swapped = {former: present, present: former}

    def is_elsewhere(resource: StackResource) -> bool:
        """Return False for a replica in the present region, which is now the table itself."""
        return resource.type != REPLICA or resource.definition["Region"] != present

    def swap_in_key(key: str) -> str:
        prefix, slash, region = key.rpartition("/")
        return prefix + slash + swapped.get(region, region)

    def swap(definition: Definition) -> None:
        for member in {"Replicas", "Scaling"} & definition.keys():  # their keys end with a region
            definition[member] = {swap_in_key(key): value for key, value in definition[member].items()}
        if WITNESSES in definition:
            definition[WITNESSES] = [swapped.get(each, each) for each in definition[WITNESSES]]

    stack.resources = {name: each for name, each in stack.resources.items() if is_elsewhere(each)}
    stack.replaced = list(filter(is_elsewhere, stack.replaced))
    for table in tables_of(stack):
        for definition in (table.definition, *table.earlier):  # `earlier` ones remain from an unfinished update
            swap(definition)


def tables_of(stack: Stack) -> list[StackResource]:
    """Return the records of the stack's tables, including replaced ones that await their deletion."""
    return [each for each in (*stack.resources.values(), *stack.replaced) if each.type in TABLE_TYPES]


def redeployment(stack: Stack, site: Site, exports: Mapping[str, str]) -> Redeployment:
    """Return what deploying the stack's template and parameters would change in `site`, the restored cluster.

    A stack whose last operation has left unfinished work is not examined.
    """
    if stack.status not in SETTLED:
        return Redeployment([])
    scope = StackScope(stack.name, site.region, site.account_id, stack.id)
    changes = []
    resources: dict[str, StackResource] = {}
    keeps_tables = True
    try:
        template = StackTemplate(
            parse(stack.input.template), scope, stack.input.parameters, exports.get, site.local_tables(stack)
        )
        for name in template.resources:
            # `new` is the planned record, `old` that of the existing resource, and `is_new` means creating one.
            new, old, is_new, _ = decide(stack, template, name, values_of(resources, site), "", site)
            resources[name] = new
            if is_new and new.type in TABLE_TYPES:
                keeps_tables = False
                replaced = f"replaces the table {old.physical_id} with" if old else "creates"
                changes.append(f"{replaced} an empty table for {name}")
            elif new != stack.resources.get(name):
                changes.append(f"{'creates' if old is None else 'changes'} {name}")
        changes += [f"removes {name}" for name in stack.resources if name not in resources]
        return Redeployment(changes, outputs_of(template, values_of(resources, site)) if keeps_tables else None)
    except (TemplateError, PropertyError, ApiError) as error:
        return Redeployment([f"fails: {str(error).rstrip('.')}"])
