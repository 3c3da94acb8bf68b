"""Creates or updates a CloudFormation stack's resources, and rolls back after a failure.

The CloudFormation API starts a `StackDeployment` with a plan from `planning`, and it runs in the background as a
`StackOperation`, which holds the stack's lease and saves its records. Each type of resource has a *provider*, which
names the requests that bring a resource to its definition. They come in *stages* (`Stage`): all resources pass one
stage before any enters the next, and what cannot be undone comes last.

A resource's record has its wanted `definition`, and in `earlier` those that may still be partly in effect. A *decision*
pairs that record with the `old` one, and says whether the resource must be created (`is_new`). To *adopt* is to make an
existing resource part of the stack. A *mapping* sends a
stream to a function; *rewinding* replaces it by one that reads from the start. A *site* is a snapshot of the cluster.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from trizone.api.scaling.names import derived_id
from trizone.api.stacks.mapping_provider import live_options
from trizone.api.stacks.model import (
    REVIEW,
    TABLE_TYPES,
    Definition,
    PropertyError,
    StackInput,
    StackPlan,
    StackResource,
    is_same,
)
from trizone.api.stacks.planning import (
    PROVIDERS,
    Decision,
    decide,
    obsolete,
    outputs_of,
    redefined,
    values_of,
)
from trizone.api.stacks.stages import IRREVERSIBLE, Stage
from trizone.api.stacks.table_provider import FUTURE_LABEL, awaits_stream, own_table, succeeding_destination
from trizone.formats.templates.kinds import MAPPING, REPLICA
from trizone.formats.templates.stack import StackTemplate
from trizone.router.stacks.calls import run_in_thread
from trizone.router.stacks.operation import StackOperation, StepFailedError, summary
from trizone.router.triggers.kinesis_destinations import blocking_reason


class DeploymentOrder(NamedTuple):
    """What to deploy: the caller's input, its resolved template, and their plan.

    The ids of new resources derive from `seed`. `on_failure` is ROLLBACK, DO_NOTHING or DELETE. `retains_on_create`
    makes a rollback keep a new resource whose DeletionPolicy is Retain.
    """

    wanted: StackInput
    template: StackTemplate
    plan: StackPlan
    seed: str
    on_failure: str
    retains_on_create: bool


class StackDeployment:
    """One creation or update of a stack.

    Nothing that existed before is deleted until everything else has succeeded, so a rollback loses no items. The
    exception is a scaling policy that `collides` with its replacement, which a rollback makes again.
    """

    def __init__(self, operation: StackOperation, order: DeploymentOrder) -> None:
        self._operation, self._order, self._stack, self._calls = operation, order, operation.stack, operation.calls
        self._verb = "CREATE" if self._stack.status == REVIEW else "UPDATE"
        self._input_before, self._imports_before = self._stack.input, self._stack.imports
        self._streams_before, self._records_before = self._streams(), dict(self._stack.resources)
        self._decisions: list[Decision] = []  # of the resources that were touched, in order; a rollback undoes them
        self._before: dict[str, Definition] = {}  # by logical id: how each of them was, if it existed
        self._waiting: list[StackResource] = []  # those that need a stream which the stage STREAMS enables
        self._rerouted: set[str] = set()  # the logical ids of tables whose active Kinesis destination is replaced
        self._lasting: list[str] = []  # a sentence on each change that was made and cannot be undone

    async def begin(self) -> bool:
        """Take the stack, start the deployment, and wait briefly for its end. Return False if another was first."""
        self._stack.input = self._order.wanted.after(self._input_before)
        self._stack.disable_rollback = self._order.on_failure == "DO_NOTHING"
        self._stack.imports = sorted({*self._stack.imports, *self._order.template.imports})
        return await self._operation.begin(f"{self._verb}_IN_PROGRESS", self._run)

    async def _run(self) -> None:
        """Apply the template, then record the outputs and delete the obsolete resources; or else handle the failure."""
        stack, report, template = self._stack, self._operation.report, self._order.template
        try:
            await self._apply()
        except StepFailedError as error:
            await self._fail(summary(_verb(error.resource).lower(), [error.resource]))
            return
        kept = {name: stack.resources[name] for name in template.resources}
        for each in kept.values():
            each.is_adopting = False
        stack.outputs = await run_in_thread(partial(outputs_of, template, values_of(kept, self._calls.site())))
        # Put the template's resources last, in its order, which is that of their dependencies.
        stack.resources = {name: each for name, each in stack.resources.items() if name not in kept} | kept
        stack.skipped, stack.imports = self._order.plan.skipped, template.imports
        if self._verb == "UPDATE":
            report("UPDATE_COMPLETE_CLEANUP_IN_PROGRESS")
        report(f"{self._verb}_COMPLETE", await self._operation.clean_up(template))
        if not obsolete(stack, template):  # nothing old is left, so the secrets of earlier inputs need no more hiding
            stack.input = self._order.wanted

    async def _apply(self) -> None:
        """Take all resources through all stages. Raises StepFailedError, at once if the plan has an error."""
        operation = self._operation
        for change in (each for each in self._order.plan.changes if each.error):
            refused = StackResource(change.logical_id, change.type, change.physical_id, "", {})
            operation.report("CREATE_FAILED" if change.action == "Add" else "UPDATE_FAILED", change.error, refused)
            raise StepFailedError(refused)
        for logical_id in self._order.template.resources:
            await self._start_resource(logical_id)
        # `_start_resource` has run the first stage.
        for stage in list(Stage)[1:]:
            if stage is IRREVERSIBLE:
                await self._check_last_stages()
            for each in self._decisions:
                await self._run_stage(each.resource, stage)
            if stage is Stage.STREAMS:
                await self._catch_up()
        for each in self._decisions:
            self._complete(each.resource)

    async def _check_last_stages(self) -> None:
        """Raise StepFailedError for a missing permission, a protected replica or an unusable Kinesis stream.

        Everything can still be undone at this point.
        """

        async def check(resource: StackResource) -> None:
            for stage in list(Stage)[IRREVERSIBLE:]:
                for step in PROVIDERS[resource.type].steps(resource, stage):
                    self._calls.authorize(step)
            await self._operation.replicas(resource).check_removable()
            if arn := succeeding_destination(resource, self._calls.site()):
                if reason := await blocking_reason(arn, self._calls.context):
                    raise _unusable_destination(arn, reason)
                self._rerouted.add(resource.logical_id)

        for each in self._decisions:
            await self._operation.attempt(each.resource, _verb(each.resource), check(each.resource))

    async def _catch_up(self) -> None:
        """Give the resources that have waited for a new stream its ARN, and run the stages that they have missed."""
        site = self._calls.site(self._stack.input.tags)
        deployed = values_of(self._stack.resources, site)

        async def resolve(resource: StackResource) -> None:
            properties = await run_in_thread(partial(self._order.template.properties, resource.logical_id, deployed))
            resolved = redefined(resource, PROVIDERS[resource.type].define(properties, site))
            resource.definition, resource.earlier = resolved.definition, resolved.earlier

        waiting, self._waiting = self._waiting, []
        for resource in waiting:
            await self._operation.attempt(resource, _verb(resource), resolve(resource))
            for stage in list(Stage)[: Stage.STREAMS + 1]:
                await self._run_stage(resource, stage)

    async def _start_resource(self, logical_id: str) -> None:
        """Decide what becomes of one resource, record that, and run its first stage, unless nothing changes.

        Unlike the plan, this decides with the real values of the resources before it.
        """
        stack, operation, order = self._stack, self._operation, self._order
        current, site, decided = stack.resources.get(logical_id), self._calls.site(stack.input.tags), []

        async def make_decision() -> None:
            deployed = values_of(stack.resources, site)
            decided.append(
                await run_in_thread(partial(decide, stack, order.template, logical_id, deployed, order.seed, site))
            )

        # `attempt` reports a failure on the record that it gets, here a copy, and returns no result: hence `decided`.
        subject = current or StackResource(logical_id, order.template.resources[logical_id].type, "", "", {})
        await operation.attempt(replace(subject), "UPDATE" if current else "CREATE", make_decision())
        resource, old, is_new, adopts = decided[0]
        if resource == current and resource.is_settled:
            return
        # `stack.replaced` holds the resources that have lost their logical id, and are deleted after success.
        stack.replaced = [each for each in stack.replaced if not is_same(each, resource)]
        if old is not None and not is_same(old, resource):
            stack.replaced.append(displaced := replace(old, replace_policy=resource.replace_policy))
        elif old is None and current is not None and current.type in TABLE_TYPES and not current.is_created:
            stack.replaced.append(current)  # its creation may still be on its way
        stack.resources[logical_id] = resource
        self._decisions.append(decided[0])
        operation.report(f"{'IMPORT' if adopts else 'UPDATE' if old else 'CREATE'}_IN_PROGRESS", "", resource)
        # A table is claimed before it is observed, or else a rollback would undo the other stack's changes.
        if resource.is_adopting and resource.type in TABLE_TYPES:
            await operation.attempt(resource, _verb(resource), operation.claim(resource))
        if (before := PROVIDERS[resource.type].observe(resource, site)) is not None:
            self._before[logical_id] = before
        if self._needs_new_stream(resource):
            self._waiting.append(resource)
        if old is not None and is_new and PROVIDERS[old.type].collides(old.definition, resource.definition):
            await operation.remove(displaced)
        await self._run_stage(resource, Stage.SETTINGS)

    def _needs_new_stream(self, resource: StackResource) -> bool:
        """Return whether the resource names a stream that is yet to be enabled, or adds a replica that needs one."""
        site, wanted = self._calls.site(), resource.definition
        if resource.type == REPLICA:
            tables = (each for each in self._stack.resources.values() if each.physical_id == wanted["TableName"])
            return any(awaits_stream(each, site) for each in tables)
        had_stream = "StreamSpecification" in self._before.get(resource.logical_id, ())
        adds_replicas = had_stream and "Replicas" in wanted and awaits_stream(resource, site)
        # Until a stream exists, references to it have a placeholder as their label, anywhere in the definition.
        return adds_replicas or f"/stream/{FUTURE_LABEL}" in repr(wanted)

    async def _run_stage(self, resource: StackResource, stage: Stage, *, is_undoing: bool = False) -> None:
        """Run one stage for a resource and its replicas, and note the irreversible changes that it has made."""
        if resource.type == REPLICA and not is_undoing and resource in self._waiting:
            return
        operation, provider = self._operation, PROVIDERS[resource.type]
        before = None if is_undoing else self._before.get(resource.logical_id)
        verb, steps = _verb(resource), provider.steps(resource, stage)
        lasting = [] if is_undoing else list(provider.irreversible(resource, stage, self._calls.site()))
        try:
            await operation.attempt(resource, verb, operation.run_steps(resource, steps))
        except StepFailedError:  # an earlier step of the stage may have made the change
            pending = list(provider.irreversible(resource, stage, self._calls.site()))
            lasting = [each for each in lasting if each not in pending]
            raise
        finally:
            self._lasting += [f"{resource.logical_id}: {each}" for each in lasting]
        await operation.attempt(resource, verb, operation.replicas(resource).apply(stage, before))
        if stage is Stage.KINESIS and resource.logical_id in self._rerouted:
            await operation.attempt(resource, verb, self._check_destination(resource))

    async def _check_destination(self, resource: StackResource) -> None:
        """Raise PropertyError if the table's destination has failed, which the request to enable it does not report."""
        await self._calls.with_retries(self._calls.confirm)
        if (table := own_table(resource, self._calls.site())) is not None and table.destination is None:
            raise _unusable_destination(table.destinations[-1].stream_arn, table.destinations[-1].description)

    def _complete(self, resource: StackResource) -> None:
        """Record that the resource's definition is completely in effect."""
        resource.is_created, resource.earlier = True, []
        self._operation.report(resource.status.replace("IN_PROGRESS", "COMPLETE"), "", resource)

    # --- rollback ---

    async def _fail(self, reason: str) -> None:
        """Do what `on_failure` says: leave the stack as it is, roll it back, or roll it back and delete it."""
        stack, report = self._stack, self._operation.report
        if self._lasting:
            reason = f"{reason.rstrip('.')}. These changes were made, and cannot be undone. {' '.join(self._lasting)}"
        if self._order.on_failure == "DO_NOTHING":
            stack.interrupt(self._calls.context.clock.wall(), reason)
            return
        phase = "ROLLBACK" if self._verb == "CREATE" else "UPDATE_ROLLBACK"
        report(f"{phase}_IN_PROGRESS", reason)
        self._calls.context = replace(self._calls.context, is_rollback=True)
        failures = await self._roll_back()
        if self._verb == "UPDATE":
            stack.input = self._input_before
        stack.imports = self._imports_before
        if self._order.on_failure == "DELETE" and not failures:
            report("DELETE_IN_PROGRESS", reason)
            await self._operation.delete_stack()
        elif failures:
            report(f"{phase}_FAILED", f"{reason} {summary('roll back', failures)}")
        else:
            report(f"{phase}_COMPLETE", reason)

    async def _roll_back(self) -> list[StackResource]:
        """Undo the recorded decisions, going on after failures. Return the resources for which it failed.

        The order: delete the new resources other than tables, restore the changed ones, and delete the new tables.
        Mappings follow their streams before and after the restoring, so they also get the writes made in between.
        """
        created = [each for each in reversed(self._decisions) if each.is_new]
        actions: list[Callable[[], Awaitable[None]]]
        actions = [partial(self._undo_creation, each) for each in created if each.resource.type not in TABLE_TYPES]
        actions.append(self._follow_streams)
        actions += [partial(self._undo_update, each) for each in self._decisions if each.old or not each.is_new]
        actions += [
            self._follow_streams,
            *(partial(self._undo_creation, each) for each in created if each.resource.type in TABLE_TYPES),
        ]
        failures = []
        for resource, old, *_ in self._decisions:  # first give each replaced resource its logical id back
            if old is not None and not is_same(old, resource):
                others = [each for each in self._stack.replaced if not is_same(each, old)]
                self._stack.replaced, self._stack.resources[old.logical_id] = [*others, resource], old
        for action in actions:
            try:
                await action()
            except StepFailedError as error:
                failures.append(error.resource)
        return failures

    async def _undo_creation(self, decision: Decision) -> None:
        """Delete or retain a resource that this deployment created."""
        resource, site = decision.resource, self._calls.site()
        if resource.logical_id in self._before:  # a target or policy that the stack has taken over, or renamed
            await self._restore(resource)
            self._stack.forget(resource)
            return
        retains = decision.old is None and resource.deletion_policy == "Retain" and self._order.retains_on_create
        retains = retains and PROVIDERS[resource.type].exists(resource, site)
        await self._operation.remove(resource, retains=retains, is_own_work=True)

    async def _undo_update(self, decision: Decision) -> None:
        """Bring a resource that this deployment changed, adopted or replaced back to its earlier state."""
        resource, old, _, adopts = decision
        if adopts:
            try:
                await self._restore(resource)
            finally:
                await self._operation.remove(resource)  # which only forgets it
                if (former := self._records_before.get(resource.logical_id)) is not None:
                    self._stack.resources[resource.logical_id] = former
        elif old is None:  # an interrupted operation began it, and there is no state to return to
            self._operation.report("UPDATE_FAILED", "Resource update cancelled", resource)
        elif is_same(old, resource):
            await self._restore(resource)
            self._stack.resources[old.logical_id] = old
            self._operation.report("UPDATE_COMPLETE", "", old)
        elif PROVIDERS[old.type].collides(old.definition, resource.definition):
            await self._converge(old)
            self._complete(old)
        else:
            self._operation.report("UPDATE_COMPLETE", "", old)

    async def _restore(self, resource: StackResource) -> None:
        """Give a resource the settings that it had before this deployment, whoever had made them."""
        if (before := self._before.get(resource.logical_id)) is None:
            return
        unprotecting = self._operation.replicas(resource).unprotect(kept=before.get("Replicas", ()))
        await self._operation.attempt(resource, "UPDATE", unprotecting)
        earlier, now = (
            redefined(resource, before).earlier,
            PROVIDERS[resource.type].observe(resource, self._calls.site()),
        )
        # A replica whose removal was not reached has not changed, so its settings are not applied again.
        present = (now or {}).get("Replicas", ())
        if unremoved := {region: each for region, each in before.get("Replicas", {}).items() if region in present}:
            earlier = [each | {"Replicas": unremoved | each.get("Replicas", {})} for each in earlier]
        resource.definition, resource.earlier, resource.is_created = before, earlier, True
        if (former := self._records_before.get(resource.logical_id)) is not None and is_same(former, resource):
            resource.deletion_policy, resource.replace_policy = former.deletion_policy, former.replace_policy
        await self._converge(resource)

    async def _converge(self, resource: StackResource) -> None:
        """Run the stages that bring a resource to its definition during a rollback."""
        self._operation.report("UPDATE_IN_PROGRESS", "", resource)
        for stage in Stage:
            await self._run_stage(resource, stage, is_undoing=True)

    async def _follow_streams(self) -> None:
        """Update outputs and replace mappings whose stream has been replaced, which gave it a new ARN."""
        stack, now = self._stack, self._streams()
        moved = {arn: now[name] for name, arn in self._streams_before.items() if now.get(name, arn) != arn}
        self._streams_before |= now
        stack.outputs = [replace(each, value=moved.get(each.value, each.value)) for each in stack.outputs]
        for old in list(stack.resources.values()):
            if old.type == MAPPING and (arn := moved.get(old.definition["EventSourceArn"])):
                uuid, wanted = str(derived_id(self._order.seed, old.fixed_id)), old.definition | {"EventSourceArn": arn}
                stack.replaced.append(old)
                actual = wanted | live_options(old, self._calls.site())  # a disabled mapping stays so
                new = replace(old, physical_id=uuid, fixed_id=uuid, definition=actual, is_created=False)
                stack.resources[old.logical_id] = new
                await self._converge(new)
                new.definition = wanted
                self._complete(new)
                if not await self._operation.is_draining(old):
                    await self._operation.remove(old)

    def _streams(self) -> dict[str, str]:
        """Return the current stream ARN of each resource that has one, by logical id."""
        site = self._calls.site()
        tables = {name: own_table(each, site) for name, each in self._stack.resources.items()}
        return {
            name: f"{site.arn(each.name)}/stream/{each.stream.label}"
            for name, each in tables.items()
            if each and each.stream
        }


def _unusable_destination(arn: str, reason: str) -> PropertyError:
    return PropertyError(f"The Kinesis destination {arn} cannot be enabled: {reason}.")


def _verb(resource: StackResource) -> str:
    """Return the first word of the resource's status, such as CREATE or UPDATE."""
    return resource.status.partition("_")[0]
