"""One operation on a stack: its lease, its recorded steps, and the deletion of resources.

Nobody resumes an interrupted operation, because only its caller has the permissions. It counts as failed once its lease
has lapsed, and the next operation plans from what was recorded.

The *lease* is the right to change the stack. Each save of the stack's row, by compare-and-set, renews it. The API calls
`begin` with the work to do: a deployment (`deployment.py`) or `delete_stack`. A resource's *provider* names the
*steps*, groups of API requests, that change or delete it. A resource `is_adopting` while a deployment that has not
succeeded yet makes it part of the stack; it existed before, and is never deleted.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from trizone.api.stacks.adoption import check_unowned
from trizone.api.stacks.losses import ItemGuard, TableLoss, losses_by_deletion
from trizone.api.stacks.model import INTERRUPTED, LEASE_S, TABLE_TYPES, PropertyError, Stack, StackResource, is_same
from trizone.api.stacks.planning import PROVIDERS, obsolete
from trizone.api.stacks.provider import Step
from trizone.api.stacks.store import StackStore
from trizone.api.stacks.table_provider import PROTECTED, own_table, unprotect, without_replicas_and_scaling
from trizone.cluster.runtime.tasks import start, stop
from trizone.dynamo.errors import ApiError
from trizone.formats.templates.kinds import MAPPING
from trizone.formats.templates.stack import StackTemplate, TemplateError
from trizone.router.stacks.calls import StackCalls
from trizone.router.stacks.other_replicas import OtherReplicas
from trizone.router.triggers.status import is_drained

RENEW_S: Final = LEASE_S / 5
LAST_WORD_S: Final = 1.0
"""How long a router that stops tries to record the interruption."""
STACK_HOLD_S: Final = 15.0
"""How long a request waits for its operation. An answer "in progress" makes AWS's waiters sleep for 30 seconds."""

_log = logging.getLogger(__name__)


class StepFailedError(Exception):
    """A resource's failure that a retry would not cure. It has been reported."""

    def __init__(self, resource: StackResource) -> None:
        super().__init__(resource.reason)
        self.resource = resource


class ItemsKeptError(PropertyError):
    """The caller has asked to keep items."""

    def __init__(self, loss: TableLoss, has_items: bool | None) -> None:
        super().__init__(f"This keeps {loss.describe(has_items)}.")


class _TakenOverError(Exception):
    """Another router has ended this operation."""


class StackOperation:
    """A running creation, update or deletion of a stack. `guard` names the tables whose items it must not delete."""

    def __init__(self, stack: Stack, store: StackStore, calls: StackCalls, guard: ItemGuard) -> None:
        self.stack, self.calls, self._store, self._guard = stack, calls, store, guard
        self._clock, self._saving = calls.context.clock, asyncio.Lock()

    async def begin(self, status: str, work: Callable[[], Awaitable[None]]) -> bool:
        """Take the stack, start the work, and wait briefly for its end. False if somebody else was first."""
        stack = self.stack
        background = self.calls.context.background
        stack.generation += 1
        stack.updated = self._clock.wall()
        self.report(status, "User Initiated")
        # A save of unknown outcome is repeated: it may have taken the stack, which nobody would then work on.
        if not await self.calls.with_retries(partial(self._store.save, stack)):
            return False
        began = self._clock.boottime()
        await asyncio.wait([background.essential(self._run(work))], timeout=STACK_HOLD_S)
        # This wait is deliberate, so it must not count towards the log of slow requests.
        self.calls.context.held_s = self._clock.boottime() - began
        return True

    def report(self, status: str, reason: str = "", resource: StackResource | None = None) -> None:
        """Add an event, which the next save stores."""
        self.stack.report(status, self._clock.wall(), reason, resource)

    async def save(self) -> None:
        """Store the stack, which also proves that the operation is still this router's."""
        async with self._saving:
            if not await self.calls.with_retries(partial(self._store.save, self.stack)):
                raise _TakenOverError

    async def attempt(self, resource: StackResource, verb: str, work: Awaitable[object]) -> None:
        """Await `work`. If it fails, report the resource as `<verb>_FAILED` and raise StepFailedError.

        A server error leaves the outcome unknown, and is raised unchanged.
        """
        try:
            await work
        except (ApiError, PropertyError, TemplateError) as error:
            if isinstance(error, ApiError) and error.status >= 500:
                raise
            self.report(f"{verb}_FAILED", str(error) if isinstance(error, TemplateError) else error.message, resource)
            raise StepFailedError(resource) from error

    async def run_steps(self, resource: StackResource, steps: Iterable[Step]) -> None:
        """Make the steps' requests. The stack is saved before each, so an interruption leaves nothing unrecorded."""
        for step in steps:
            await self.calls.run(step, resource, self.save)

    async def claim(self, table: StackResource) -> None:
        """Store the record of a table that is being adopted, and raise PropertyError if another stack has one too.

        Each stack writes before it reads, so of two that adopt a table at once, at least one sees the other.
        """
        await self.save()
        owners = await self.calls.with_retries(partial(self._store.table_owners, self.stack.name))
        check_unowned(table.physical_id, table.fixed_id, owners)

    def replicas(self, resource: StackResource) -> OtherReplicas:
        """The resource's replicas in other regions; most have none."""
        return OtherReplicas(resource, self.calls, self.save)

    async def check_deletable(self, resource: StackResource, *, is_own_work: bool = False) -> None:
        """Raise PropertyError if deletion protection, or items that the caller wants kept, forbid the deletion.

        `is_own_work` means that a rollback deletes what this operation has created. Only items in this region stop
        that.
        """
        site = self.calls.site()
        if (table := own_table(resource, site)) is not None and table.deletion_protection and not is_own_work:
            raise PropertyError(PROTECTED)
        for loss in self._guard.covered(losses_by_deletion(resource, site)):
            has_items = await self.calls.with_retries(partial(self.calls.has_items, loss))
            # None means that only another region could tell.
            if has_items or (has_items is None and not is_own_work):
                raise ItemsKeptError(loss, has_items)
        if not is_own_work and (regions := await self.replicas(resource).protected()):
            raise PropertyError(f"{PROTECTED} It is protected in {', '.join(regions)}.")

    async def remove(self, resource: StackResource, *, retains: bool = False, is_own_work: bool = False) -> None:
        """Delete or retain a resource, and forget it. Raises as `attempt` does."""

        async def check_again() -> None:
            """Before each attempt, because items may arrive while replicas are removed or the table is busy."""
            await self.check_deletable(resource, is_own_work=is_own_work)
            await self.save()

        async def delete() -> None:
            await self.calls.with_retries(self.calls.confirm)
            await self.check_deletable(resource, is_own_work=is_own_work)
            steps = list(PROVIDERS[resource.type].deletion(resource))
            if is_own_work and resource.type in TABLE_TYPES:
                await self.replicas(resource).unprotect()
                steps.insert(0, partial(unprotect, resource))
            if resource.type not in TABLE_TYPES:
                await self.run_steps(resource, steps)
                return
            # The table first loses its replicas and auto scaling. Record that state among the definitions that may be
            # in effect, in case the last step, which deletes the table itself, fails.
            if (rest := without_replicas_and_scaling(resource.definition)) not in (
                resource.definition,
                *resource.earlier,
            ):
                resource.earlier = [*(resource.earlier or [resource.definition]), rest]  # an update restores the others
            await self.run_steps(resource, steps[:-1])
            await self.calls.run(steps[-1], resource, check_again)

        if resource.is_adopting:
            self.report("IMPORT_ROLLBACK_COMPLETE", "", resource)
        elif retains:
            self.report("DELETE_SKIPPED", "", resource)
        else:
            self.report("DELETE_IN_PROGRESS", "", resource)
            await self.attempt(resource, "DELETE", delete())
            self.report("DELETE_COMPLETE", "", resource)
        self.stack.forget(resource)

    async def clean_up(self, template: StackTemplate) -> str:
        """Delete what an update has replaced or removed. As on AWS, a failure leaves the resource outside the stack.

        Return the text for the stack's status reason. A table that was spared for its items stays in the stack.
        """
        left, draining, kept = [], [], [self.stack.resources[name] for name in template.resources]
        for resource, retains in obsolete(self.stack, template):
            if any(is_same(resource, each) for each in kept):
                self.stack.forget(resource)
                continue
            if not retains and await self.is_draining(resource):
                draining.append(
                    f"{resource.logical_id}: The earlier mapping {resource.physical_id} stays to deliver its waiting "
                    "records, and a later deployment deletes it. To give them up, call DeleteEventSourceMapping."
                )
                continue
            try:
                await self.remove(resource, retains=retains)
            except StepFailedError as error:
                left.append(f"{resource.logical_id}: {error}")
                if not isinstance(error.__cause__, ItemsKeptError):
                    self.stack.forget(resource)
        heading = ["Update successful. One or more resources could not be deleted."] if left else []
        return " ".join((*heading, *left, *draining))

    async def is_draining(self, resource: StackResource) -> bool:
        """Return whether this is a replaced or skipped mapping that has records to deliver, or may have some."""
        is_superseded = resource in self.stack.replaced or resource.logical_id in self.stack.skipped
        if resource.type != MAPPING or not is_superseded:
            return False
        try:
            return not await is_drained(resource.fixed_id, self.calls.context)
        except ApiError as error:
            _log.warning("the mapping %s stays, because its backlog is unknown: %s", resource.fixed_id, error.message)
            return True

    async def delete_stack(self, retained: Collection[str] = (), *, is_forced: bool = False) -> None:
        """Delete the stack's resources, except the `retained` ones, and report the result.

        Nothing is deleted unless every table may go. With `is_forced`, those that cannot go are retained instead.
        """
        doomed = [(each, retains or each.logical_id in retained) for each, retains in obsolete(self.stack)]
        failed = []
        await self.calls.with_retries(self.calls.confirm)
        for resource in () if is_forced else (each for each, retains in doomed if not retains):
            try:
                await self.attempt(resource, "DELETE", self.check_deletable(resource))
            except StepFailedError:
                failed.append(resource)
        for resource, retains in () if failed else doomed:
            try:
                await self.remove(resource, retains=retains)
            except StepFailedError:
                if not is_forced:
                    failed.append(resource)
                    break
                await self.remove(resource, retains=True)
        if failed:
            self.report("DELETE_FAILED", summary("delete", failed))
            return
        self.stack.outputs, self.stack.imports = [], []
        await self.save()
        self.report("DELETE_COMPLETE")

    async def _run(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run the work while renewing the lease, and store its result or its interruption."""
        renewing = start(self._renew)
        try:
            await work()
            await stop(renewing)
            if self.stack.status == "DELETE_COMPLETE":
                await self.calls.with_retries(partial(self._store.retire, self.stack))
            else:
                await self.save()
        except _TakenOverError:
            _log.warning("an operation on the stack %s was taken for interrupted, and stops", self.stack.name)
        except asyncio.CancelledError:
            await self._give_up(INTERRUPTED)
            raise
        except ApiError as error:
            await self._give_up(f"{INTERRUPTED} {error.message}")
        except Exception:
            _log.exception("an operation on the stack %s failed", self.stack.name)
            await self._give_up(f"{INTERRUPTED} The router's log has an unexpected error.")
        finally:
            renewing.cancel()

    async def _renew(self) -> None:
        while True:
            await asyncio.sleep(RENEW_S)
            with suppress(ApiError):
                await self.save()

    async def _give_up(self, reason: str) -> None:
        """Try briefly to record that the operation was interrupted.

        Work that has ended keeps its result. If that cannot be stored either, the lease lapses.
        """
        if self.stack.is_busy or self.stack.status == "DELETE_COMPLETE":
            self.stack.interrupt(self._clock.wall(), reason)
        with suppress(ApiError, TimeoutError):
            async with asyncio.timeout(LAST_WORD_S):
                await self._store.save(self.stack)


def summary(verb: str, failed: list[StackResource]) -> str:
    """A stack's reason: AWS's sentence, and the first resource's reason."""
    names = ", ".join(each.logical_id for each in failed)
    return f"The following resource(s) failed to {verb}: [{names}]. {failed[0].reason}"
