"""Creates or updates a CloudFormation stack's resources, and rolls back after a failure.

The CloudFormation API starts a `StackDeployment` with a plan from `planning`, and it runs in the background as a
`StackOperation`, which holds the stack's lease and saves its records. Each type of resource has a *provider*, which
names the requests that bring a resource to its definition. They come in *stages* (`STAGES`): all resources pass one
stage before any enters the next, and what is hard to undo comes last.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from trizone.router.scaling.names import derived_id
from trizone.router.stacks.calls import run_in_thread
from trizone.router.stacks.losses import losses_by_update
from trizone.router.stacks.model import REVIEW, TABLE_TYPES, StackInput, StackPlan, StackResource
from trizone.router.stacks.operation import StackOperation, StepFailedError, summary
from trizone.router.stacks.planning import (
    PROVIDERS,
    Decision,
    decide,
    is_same,
    obsolete,
    outputs_of,
    redefined,
    values_of,
)
from trizone.router.stacks.table_requests import STAGES
from trizone.templates.kinds import MAPPING
from trizone.templates.stack import StackTemplate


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
    exception is a resource that `collides` with its replacement, which has to go first.
    """

    def __init__(self, operation: StackOperation, order: DeploymentOrder) -> None:
        self._operation, self._order, self._stack, self._calls = operation, order, operation.stack, operation.calls
        self._verb = "CREATE" if self._stack.status == REVIEW else "UPDATE"
        self._input_before, self._imports_before = self._stack.input, self._stack.imports
        self._streams_before = self._streams()
        self._decisions: list[Decision] = []  # of the resources that were touched, in order; a rollback undoes them
        self._stage = 0  # the latest stage that the deployment has entered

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
            await self._fail(summary("update" if error.resource.status[0] == "U" else "create", [error.resource]))
            return
        kept = {name: stack.resources[name] for name in template.resources}
        stack.outputs = await run_in_thread(partial(outputs_of, template, values_of(kept, self._calls.site())))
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
        for self._stage in range(1, len(STAGES)):  # an attribute, so that a rollback knows how far this got
            for each in self._decisions:
                await self._run_stage(each.resource, self._stage)
        for each in self._decisions:
            self._complete(each.resource)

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
        resource, old, is_new = decided[0]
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
        operation.report("UPDATE_IN_PROGRESS" if old else "CREATE_IN_PROGRESS", "", resource)
        if old is not None and is_new and PROVIDERS[old.type].collides(old.definition, resource.definition):
            await operation.remove(displaced)
        await self._run_stage(resource, 0)

    async def _run_stage(self, resource: StackResource, stage: int) -> None:
        operation, verb = self._operation, resource.status.partition("_")[0]
        await operation.attempt(
            resource, verb, operation.run_steps(resource, PROVIDERS[resource.type].steps(resource, stage))
        )
        if stage == 1:  # the replicas exist now
            await operation.attempt(resource, verb, operation.replicas(resource).apply())

    def _complete(self, resource: StackResource) -> None:
        """Record that the resource's definition is completely in effect."""
        resource.is_created, resource.earlier = True, []
        self._operation.report(resource.status.replace("IN_PROGRESS", "COMPLETE"), "", resource)

    # --- rollback ---

    async def _fail(self, reason: str) -> None:
        """Do what `on_failure` says: leave the stack as it is, roll it back, or roll it back and delete it."""
        stack, report = self._stack, self._operation.report
        if self._order.on_failure == "DO_NOTHING":
            stack.interrupt(self._calls.context.clock.wall(), reason)
            return
        phase = "ROLLBACK" if self._verb == "CREATE" else "UPDATE_ROLLBACK"
        report(f"{phase}_IN_PROGRESS", reason)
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

        The order: delete the new resources other than tables, restore the changed ones, point mappings at re-enabled
        streams, and delete the new tables.
        """
        created = [each for each in reversed(self._decisions) if each.is_new]
        actions: list[Callable[[], Awaitable[None]]]
        actions = [partial(self._undo_creation, each) for each in created if each.resource.type not in TABLE_TYPES]
        actions += [partial(self._undo_update, each) for each in self._decisions if each.old or not each.is_new]
        actions += [
            self._follow_streams,
            *(partial(self._undo_creation, each) for each in created if each.resource.type in TABLE_TYPES),
        ]
        failures = []
        for resource, old, _ in self._decisions:  # first give each replaced resource its logical id back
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
        for twin in self._stack.resources.values():
            if twin.is_created and is_same(twin, resource):  # a target or policy that only got another logical id
                self._operation.forget(resource)
                await self._converge(redefined(replace(twin, definition=resource.definition), twin.definition))
                return
        retains = decision.old is None and resource.deletion_policy == "Retain" and self._order.retains_on_create
        retains = retains and PROVIDERS[resource.type].exists(resource, site)
        await self._operation.remove(resource, retains=retains, is_own_work=True)

    async def _undo_update(self, decision: Decision) -> None:
        """Bring a resource that this deployment changed or replaced back to its earlier state."""
        resource, old, _ = decision
        if old is None or not old.is_created:  # an interrupted operation began it, and there is no state to return to
            self._operation.report("UPDATE_FAILED", "Resource update cancelled", resource)
            return
        if is_same(old, resource):
            wanted = (old.earlier or [old.definition])[0]
            if losses_by_update(redefined(old, wanted), self._calls.site()):
                wanted = old.definition  # an earlier, unfinished operation made a replica, which may have items by now
            unprotecting = self._operation.replicas(resource).unprotect(kept=old.definition.get("Replicas", ()))
            await self._operation.attempt(resource, "UPDATE", unprotecting)
            policies = {"deletion_policy": old.deletion_policy, "replace_policy": old.replace_policy}
            old = replace(redefined(resource, wanted), **policies)
        elif PROVIDERS[old.type].exists(old, self._calls.site()) or old.type in TABLE_TYPES:
            self._operation.report("UPDATE_COMPLETE", "", old)
            return
        await self._converge(old)

    async def _converge(self, resource: StackResource) -> None:
        """Run the stages that bring a resource to its definition during a rollback.

        The last stage enables time to live, so it is undone only if it was reached.
        """
        self._stack.resources[resource.logical_id] = resource
        self._operation.report("UPDATE_IN_PROGRESS", "", resource)
        for stage in range(max(self._stage + 1, len(STAGES) - 1)):
            await self._run_stage(resource, stage)
        self._complete(resource)

    async def _follow_streams(self) -> None:
        """Update outputs and replace mappings whose stream the rollback has enabled again, which gave it a new ARN."""
        stack, now = self._stack, self._streams()
        moved = {arn: now[name] for name, arn in self._streams_before.items() if now.get(name, arn) != arn}
        stack.outputs = [replace(each, value=moved.get(each.value, each.value)) for each in stack.outputs]
        for old in list(stack.resources.values()):
            if old.type == MAPPING and (arn := moved.get(old.definition["EventSourceArn"])):
                uuid, wanted = str(derived_id(self._order.seed, old.fixed_id)), old.definition | {"EventSourceArn": arn}
                stack.replaced.append(old)
                await self._converge(replace(old, physical_id=uuid, fixed_id=uuid, definition=wanted, is_created=False))
                await self._operation.remove(old)

    def _streams(self) -> dict[str, str]:
        """Return the current stream ARN of each resource that has one, by logical id."""
        site = self._calls.site()
        arns = {
            name: PROVIDERS[each.type].attribute(each, "StreamArn", site)
            for name, each in self._stack.resources.items()
        }
        return {name: arn for name, arn in arns.items() if arn}
