"""Computes what a CloudFormation template changes in a stack, by AWS's rules. Pure.

The CloudFormation API calls `make_plan` to preview and check the changes, and `deployment` then makes them. Both call
`decide` for each resource, so they decide alike. The plan only has predictions where the execution has the new
resources' values.

A resource has a *logical id*, its name in the template, and a *physical id*, such as a table's name. Its *definition*
is the canonical form of its properties. A `Site` is the cluster at one moment. The ids of new resources derive from
`seed`, so that the plan and its execution agree on them.

`stack.replaced` has the old resources that a replacement has not deleted yet. To *adopt* a resource is to take an
existing one into the stack. A resource `is_settled` once its creation or update is complete. A *mapping* or *trigger*
is a Lambda event source mapping.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec.structs import replace

from trizone.api.scaling.names import derived_id
from trizone.api.stacks.adoption import adopted, namesakes
from trizone.api.stacks.losses import TableLoss, losses_by_deletion, losses_by_update
from trizone.api.stacks.mapping_provider import MappingProvider, check_starting_position, duplicates
from trizone.api.stacks.model import (
    TABLE_TYPES,
    Definition,
    PropertyError,
    ResourceChange,
    Stack,
    StackInput,
    StackOutput,
    StackPlan,
    StackResource,
    is_same,
)
from trizone.api.stacks.provider import Provider, Site
from trizone.api.stacks.scaling_provider import PolicyProvider, TargetProvider
from trizone.api.stacks.stages import Stage
from trizone.api.stacks.table_provider import (
    ADOPT,
    ReplicaProvider,
    TableProvider,
    check_new_indexes,
    check_new_replicas,
    own_table,
)
from trizone.dynamo.access.condition_keys import RESOURCE_TAG
from trizone.dynamo.errors import ApiError
from trizone.formats.templates import kinds
from trizone.formats.templates.document import members
from trizone.formats.templates.stack import Deployed, StackTemplate, TemplateError, all_pending

PROVIDERS: Final[dict[str, Provider]] = {
    **{kind: TableProvider(kind) for kind in TABLE_TYPES},
    kinds.REPLICA: ReplicaProvider(),
    kinds.TARGET: TargetProvider(),
    kinds.POLICY: PolicyProvider(),
    kinds.MAPPING: MappingProvider(),
}
SETTLED: Final = ("CREATE_COMPLETE", "UPDATE_COMPLETE", "UPDATE_ROLLBACK_COMPLETE")
"""The statuses of a stack that has no unfinished work."""
_SHOWN_AS: Final = {"Scaling": "AutoScalingSettings"}
"""The keys of a definition that a change set shows under another name."""


class Decision(NamedTuple):
    """The decision about one resource of the template.

    `resource` is the record to store. `old` is what it was, or None if it is new or was missing. `is_new` says that a
    physical resource must be created, which with an `old` one is a replacement. `adopts` says that an existing one
    takes the place of the new one.
    """

    resource: StackResource
    old: StackResource | None
    is_new: bool
    adopts: bool = False


def decide(
    stack: Stack, template: StackTemplate, logical_id: str, deployed: Deployed, seed: str, site: Site
) -> Decision:
    """Decide whether to create, update or replace one resource. Raises PropertyError and TemplateError.

    `deployed` supplies the values of the resources to which it refers.
    """
    declared = template.resources[logical_id]
    current = stack.resources.get(logical_id)
    provider = PROVIDERS[declared.type]
    if current is not None and current.type != declared.type:
        raise _type_change_error(logical_id)
    properties = template.properties(logical_id, deployed)
    template.check_safeguards(logical_id, tags_matter=site.checks_policies or RESOURCE_TAG in str(properties).lower())
    definition = provider.define(properties, site)
    policies = {"deletion_policy": declared.deletion_policy, "replace_policy": declared.update_replace_policy}
    old = current if current is not None and provider.exists(current, site) else None
    # An interrupted replacement may be taken back: the old resource is still there, with its items.
    for kept in reversed(stack.replaced):
        if kept.logical_id != logical_id or kept.type != declared.type:
            continue
        if kept.definition == definition and provider.exists(kept, site) and not (old and old.definition == definition):
            return Decision(replace(kept, **policies), old, is_new=False)
    if old is not None and old.type == kinds.MAPPING:
        check_starting_position(old, definition, site)
    if old is not None and not provider.replaces(old, definition):
        return Decision(replace(redefined(old, definition), **policies), old, is_new=False)
    new = replace(StackResource(logical_id, declared.type, "", "", definition), **policies)
    new.physical_id, new.fixed_id = provider.identify(logical_id, definition, str(derived_id(seed, logical_id)), site)
    if new.type in TABLE_TYPES:
        existing = adopted(stack, new, site, is_replacement=old is not None)
        if existing is not None:
            return Decision(existing, old, is_new=False, adopts=True)
    return Decision(new, old, is_new=True)


def redefined(resource: StackResource, definition: Definition) -> StackResource:
    """Return the record of a resource that is about to get this definition. Its present one is kept in `earlier`."""
    earlier = resource.earlier
    if definition != resource.definition and resource.definition not in earlier:
        earlier = [*earlier, resource.definition]
    return replace(resource, definition=definition, earlier=earlier)


def values_of(resources: Mapping[str, StackResource], site: Site) -> Deployed:
    """Return the function that resolves Ref and Fn::GetAtt for these resources."""

    def resolve(logical_id: str, name: str) -> str | None:
        resource = resources[logical_id]
        return PROVIDERS[resource.type].attribute(resource, name, site)

    return resolve


def outputs_of(template: StackTemplate, deployed: Deployed) -> list[StackOutput]:
    """Return the template's outputs whose values are known."""
    known, _ = template.outputs(deployed)
    return [StackOutput(*each) for each in known]


def make_plan(
    stack: Stack, wanted: StackInput, template: StackTemplate, seed: str, site: Site, others: list[Stack]
) -> tuple[StackPlan, list[TableLoss]]:
    """Return the plan, and the tables and replicas that it deletes. Raises TemplateError.

    `others` are the other stacks, against which exports are checked. A resource that cannot be deployed does not raise:
    its change has the `error`.
    """
    planner = _Planner(stack, template, seed, site)
    for logical_id in template.resources:
        planner.add(logical_id)
    planner.remove_obsolete()
    planner.check_mappings()
    plan = planner.plan
    plan.warnings += template.warnings
    if not any(change.error for change in plan.changes):
        deployed = values_of(planner.resources, site)
        outputs = outputs_of(template, deployed)
        _, left_out = template.outputs(deployed)
        plan.warnings += [f"The output {key} is left out: {why}." for key, why in left_out.items()]
        if reason := export_conflict(stack, outputs, others):
            raise TemplateError(reason, ("Outputs",))
        is_same_input = replace(wanted, capabilities=[]) == replace(stack.input, capabilities=[], former=[])
        plan.is_empty = not plan.changes and stack.status in SETTLED and is_same_input and outputs == stack.outputs
    # Mask the values of NoEcho parameters in every text that the caller will see.
    plan.irreversible = [stack.input.hide(wanted.hide(each)) for each in plan.irreversible]
    plan.warnings = [stack.input.hide(wanted.hide(each)) for each in plan.warnings]
    plan.lacking = [stack.input.hide(wanted.hide(each)) for each in template.lacking]
    plan.warnings += [f"{each} This cannot be undone, so it comes last." for each in plan.irreversible]
    for change in plan.changes:
        change.error = stack.input.hide(wanted.hide(change.error))
        change.physical_id = stack.input.hide_in_value(wanted.hide_in_value(change.physical_id))
    return plan, planner.losses


def export_conflict(stack: Stack, outputs: list[StackOutput], others: list[Stack]) -> str:
    """Return why the stack cannot have these outputs, given the other stacks' exports and imports, or ""."""
    wanted = {each.export: each.value for each in outputs if each.export}
    changed = {each.export for each in stack.outputs if each.export and wanted.get(each.export) != each.value}
    for other in others:
        other_exports = {each.export for each in other.outputs}
        if taken := wanted.keys() & other_exports:
            return f"Export with name {min(taken)} is already exported by stack {other.name}"
        if used := changed.intersection(other.imports):
            verb = "updated" if min(used) in wanted else "deleted"
            return f"Export {min(used)} cannot be {verb} as it is in use by {other.name}"
    return ""


def obsolete(stack: Stack, template: StackTemplate | None = None) -> list[tuple[StackResource, bool]]:
    """Return the resources to remove if only the template's stay, each with whether it is retained. Tables come last.

    Without a template that is all of them. A retained resource leaves the stack, but is not deleted.

    One in `stack.replaced` is retained if its recorded UpdateReplacePolicy or the template's says so. If the template
    no longer has its logical id, its DeletionPolicy takes the place of the latter. A table whose adoption has not
    succeeded is always retained.
    """
    kept = {name: each.update_replace_policy for name, each in template.resources.items()} if template else {}
    replaced = []
    for resource in stack.replaced:
        present_policy = kept.get(resource.logical_id, resource.deletion_policy)
        is_retained = resource.replace_policy != "Delete" or present_policy != "Delete"
        replaced.append((resource, is_retained))
    removed = [(each, each.deletion_policy != "Delete") for name, each in stack.resources.items() if name not in kept]
    found = [(each, retains or each.is_adopting) for each, retains in (*replaced, *removed)]
    found.reverse()  # remove each resource before those that it depends on
    return sorted(found, key=lambda each: each[0].type in TABLE_TYPES)


class _Planner:
    """Builds one plan, from the template's resources in their order and then the obsolete ones."""

    def __init__(self, stack: Stack, template: StackTemplate, seed: str, site: Site) -> None:
        self._stack = stack
        self._template = template
        self._seed = seed
        self._site = site
        self.plan = StackPlan(skipped={each.logical_id: each.type for each in template.skipped})
        self.resources: dict[str, StackResource] = {}  # the predicted records, by logical id
        self.losses: list[TableLoss] = []

    def add(self, logical_id: str) -> None:
        """Add the change for one of the template's resources to the plan, unless it stays as it is."""
        declared = self._template.resources[logical_id]
        current = self._stack.resources.get(logical_id)
        if any(each not in self.resources for each in declared.depends_on):
            return  # a resource that it depends on has failed, and that change has the error
        change = ResourceChange("Modify" if current else "Add", logical_id, declared.type)
        change.physical_id = current.physical_id if current else ""
        try:
            if not self._describe_change(change, current):
                return
        except (PropertyError, ApiError) as error:
            inside = error.path if isinstance(error, PropertyError) else ()
            change.error = error.message
            change.path = ("Resources", logical_id, "Properties", *inside)
        self.plan.changes.append(change)

    def remove_obsolete(self) -> None:
        """Add a Remove change for each resource that the template no longer has."""
        for resource, retains in obsolete(self._stack, self._template):
            if any(is_same(resource, each) for each in self.resources.values()) and resource in self._stack.replaced:
                continue  # the template takes this replaced resource back
            change = ResourceChange("Remove", resource.logical_id, resource.type, resource.physical_id)
            self._check_removal(change, resource, retains=retains)
            self._plan_removal(change, resource, retains=retains)
            self.plan.changes.append(change)

    def check_mappings(self) -> None:
        """Set an error on each mapping that would duplicate another's stream and function.

        A deployment creates mappings after steps that cannot be undone, so it would find the conflict too late.
        """
        mappings = [each for each in self.resources.values() if each.type == kinds.MAPPING]
        found = dict(duplicates(mappings, self._site))
        conflicting = [each for each in self.plan.changes if each.logical_id in found and each.action != "Remove"]
        for change in conflicting:
            change.error = f"A mapping of this stream and function already exists: {found[change.logical_id]}."
            change.path = ("Resources", change.logical_id, "Properties")

    def _check_removal(self, change: ResourceChange, resource: StackResource, *, retains: bool) -> None:
        """Set the change's error if the resource only seems obsolete, because a part of the template was skipped."""
        if self.plan.skipped.get(resource.logical_id, resource.type) != resource.type:
            change.error = _type_change_error(resource.logical_id).message
            change.path = ("Resources", resource.logical_id)
        elif resource.type in TABLE_TYPES:
            unseen = self._unseen(resource.logical_id)
            if unseen is not None:
                skipped_id, reason = unseen
                change.error = f"This would remove the table {resource.physical_id} from the stack. {reason}"
                change.path = ("Resources", skipped_id)
        elif resource.type == kinds.MAPPING and not retains:
            successor = self._unresolved_successor(resource)
            if successor is not None:
                skipped_id, reason = successor
                change.error = f"This would delete the mapping {resource.logical_id} and its records. {reason}"
                change.path = ("Resources", skipped_id)

    def _unseen(self, logical_id: str) -> tuple[str, str] | None:
        """Return the logical id of a skipped part of the template that may declare this resource, and the reason.

        That part is the resource itself, or a nested stack that can no longer be read. Return None if there is none.
        """
        if logical_id in self._template.withheld:
            return logical_id, self._template.withheld[logical_id]
        for nested_id, reason in self._template.unread.items():
            if nested_id not in self._stack.skipped and logical_id.startswith(kinds.nested_prefix(nested_id)):
                return nested_id, reason
        return None

    def _unresolved_successor(self, mapping: StackResource) -> tuple[str, str] | None:
        """Return the newly skipped trigger that stands for a live mapping whose table stays, and the reason.

        Serverless derives a trigger's logical id from its stream, so one of the same function counts too.
        """
        table = mapping.definition["EventSourceArn"].partition("table/")[2].partition("/")[0]
        deleted = (each.physical_id for each, retains in obsolete(self._stack, self._template) if not retains)
        is_live = mapping not in self._stack.replaced and PROVIDERS[mapping.type].exists(mapping, self._site)
        if not self._template.unresolved_triggers or not is_live or not self._site.table_id(table) or table in deleted:
            return None
        for name, reason in self._template.unresolved_triggers.items():
            function = members(self._template.processed["Resources"][name].get("Properties")).get("FunctionName")
            with suppress(TemplateError):
                function = self._template.value(function, ("Resources", name), all_pending)
            is_successor = name == mapping.logical_id or function == mapping.definition["FunctionName"]
            if is_successor and name not in self._stack.skipped:
                return name, reason
        return None

    def _describe_change(self, change: ResourceChange, current: StackResource | None) -> bool:
        """Fill in `change` and check the resource. Return False if nothing changes."""
        deployed = values_of(self.resources, self._site)
        name = change.logical_id
        resource, old, is_new, adopts = decide(self._stack, self._template, name, deployed, self._seed, self._site)
        change.adopted_id = resource.fixed_id if adopts else ""
        if old is None:
            change.action = "Add"
            change.physical_id = resource.physical_id if resource.type in TABLE_TYPES else ""
            if is_new and current is not None and current.is_created:
                self.plan.warnings.append(f"{name}: {current.physical_id} was deleted outside the stack.")
            if adopts:
                before = replace(resource, definition=resource.earlier[0], earlier=[])
                change.properties = [each for each in _differences(before, resource) if each != "AttributeDefinitions"]
            elif is_new and resource.type in TABLE_TYPES and "TableName" not in resource.definition:
                self.plan.warnings += [
                    f"{name}: This is a new, empty table, although the retained table {each.name} exists. {ADOPT}"
                    for each in namesakes(self._stack, resource, self._site)[:1]
                ]
        else:
            change.properties = list(_differences(old, resource))
            if not is_same(old, resource):
                change.replaces = True
                self._plan_removal(change, old, retains=resource.replace_policy != "Delete" or old.is_adopting)
            elif resource.type in TABLE_TYPES:
                check_new_replicas(old, resource.definition, self._site)
                check_new_indexes(old, resource.definition, self._site)
        if not resource.is_settled:
            self._check_resource(name, resource)
        self._add_losses(change, losses_by_update(resource, self._site))
        self.resources[name] = resource
        return resource != current or not resource.is_settled or resource.is_adopting

    def _check_resource(self, name: str, resource: StackResource) -> None:
        """Check a new or changed resource, and add its warnings and irreversible changes to the plan."""
        provider = PROVIDERS[resource.type]
        self._check_name(resource)
        self.plan.warnings += [f"{name}: {each}" for each in provider.check(resource, self._site)]
        irreversible = (each for stage in Stage for each in provider.irreversible(resource, stage, self._site))
        self.plan.irreversible += [f"{name}: {each}" for each in irreversible]

    def _check_name(self, table: StackResource) -> None:
        """Raise PropertyError if another table of this stack has, or will have, the same name."""
        if table.type not in TABLE_TYPES:
            return
        namesakes = (each for each in self._stack.resources.values() if each.physical_id == table.physical_id)
        live = [each for each in namesakes if not is_same(each, table) and own_table(each, self._site)]
        for other in (*self.resources.values(), *live):
            if other.type in TABLE_TYPES and other.physical_id == table.physical_id:
                is_renamed = other.logical_id not in self._template.resources
                advice = f"Keep the logical id {other.logical_id}, or choose" if is_renamed else "Choose"
                taken = f"{table.physical_id} already exists in stack as {other.logical_id}."
                raise PropertyError(f"{taken} {advice} another TableName.", "TableName")

    def _plan_removal(self, change: ResourceChange, resource: StackResource, *, retains: bool) -> None:
        """Record what removing the resource loses. A retained or protected table loses nothing."""
        change.retains = retains
        if retains:
            return
        if resource.type == kinds.MAPPING and change.action == "Remove" and resource not in self._stack.replaced:
            self.plan.irreversible.append(f"{change.logical_id}: The mapping is deleted, with its waiting records.")
            return
        table = own_table(resource, self._site)
        if table is not None and table.deletion_protection:
            self.plan.warnings.append(
                f"{change.logical_id}: {table.name} is protected against deletion, so it stays, outside the stack."
            )
        else:
            self._add_losses(change, losses_by_deletion(resource, self._site))

    def _add_losses(self, change: ResourceChange, losses: list[TableLoss]) -> None:
        change.deletes_table |= any(each.is_whole for each in losses)
        change.deleted_regions += [region for each in losses for region in each.regions]
        self.losses += losses


def _differences(old: StackResource, new: StackResource) -> Iterator[str]:
    """Yield the names of the properties and policies that change, counting definitions still partly in effect."""
    earlier_names = {key for each in old.earlier for key in each}
    for name in sorted({*old.definition, *new.definition, *earlier_names}):
        if any(each.get(name) != new.definition.get(name) for each in (old.definition, *old.earlier)):
            yield _SHOWN_AS.get(name, name)
    if old.deletion_policy != new.deletion_policy:
        yield "DeletionPolicy"
    if old.replace_policy != new.replace_policy:
        yield "UpdateReplacePolicy"


def _type_change_error(logical_id: str) -> PropertyError:
    return PropertyError(
        "Update of resource type is not permitted. "
        f"The new template modifies resource type of the following resources: [{logical_id}]"
    )
