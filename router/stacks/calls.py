"""Makes the API requests that deploy a CloudFormation stack, with its caller's permissions, and retries them.

A *step* is a function that looks at a `Site`, a snapshot of the cluster and the stack's settings, and yields the
requests that a resource still needs. It is evaluated anew for each retry. A resource's `fixed_id` is its TableId or
UUID, which keeps a request from touching another resource of the same name.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from functools import cache
from typing import Any, Final

import orjson

from trizone.api.stacks.losses import TableLoss
from trizone.api.stacks.model import StackResource
from trizone.api.stacks.provider import AdoptionScope, DryRun, Site, Step
from trizone.cluster.requests.call import TableLockedError
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import ApiError, suppress_api_errors, unavailable
from trizone.dynamo.reasons import Reason
from trizone.router.core.context import RequestContext

BUSY_S: Final = 600.0
"""How long one step waits for a busy table, index or replica."""
OUTAGE_S: Final = 20.0
"""How long one step waits for a part of the cluster. It covers an election."""
PAUSE_MIN_S: Final = 0.02
PAUSE_MAX_S: Final = 1.0
TEMPLATES_WAITING_MAX: Final = 100

_BUSY_TYPES: Final = ("ResourceInUseException", "ThrottlingException", "ProvisionedThroughputExceededException")
_GONE_TYPES: Final = ("ObjectNotFoundException", "PolicyNotFoundException", "ResourceNotFoundException")


_places = threading.Semaphore(TEMPLATES_WAITING_MAX)  # the routers of one process share the threads


@cache
def _thread(name: str) -> ThreadPoolExecutor:
    return ThreadPoolExecutor(1, name)


async def run_in_thread[T](work: Callable[[], T]) -> T:
    """Compute for a running operation on another thread, so that the router's clients are not stalled."""
    return await asyncio.get_running_loop().run_in_executor(_thread("stacks"), work)


async def in_turn[T](work: Callable[[], T]) -> T:
    """Process a request's template on a second thread, so that running operations do not wait behind it.

    Raises ApiError if too many templates are waiting.
    """
    if not _places.acquire(blocking=False):
        raise ApiError("Throttling", "Rate exceeded: too many templates are waiting to be read.")
    try:
        return await asyncio.get_running_loop().run_in_executor(_thread("templates"), work)
    finally:
        _places.release()


class StackCalls:
    """The sender of one stack's requests.

    All methods raise ApiError. One with a status of 500 or more means that the outcome is unknown.
    """

    def __init__(self, context: RequestContext, dry_run: DryRun, stack_name: str) -> None:
        self.context, self._dry_run, self._stack_name = context, dry_run, stack_name
        # Which existing tables the deployment may make part of the stack. The API sets it while it plans.
        self.adoption = AdoptionScope()

    def site(self, tags: Mapping[str, str] | None = None) -> Site:
        """The cluster as this router knows it now."""
        context = self.context
        has_kinesis = bool(context.settings.kinesis_endpoint)
        place = (context.region, context.account_id, context.catalog.regions)
        checks_policies = context.settings.auth != "off"
        stack = (self._stack_name, tags or {}, self.adoption)
        return Site(context.catalog.topology, *place, has_kinesis, self._dry_run, *stack, checks_policies)

    async def confirm(self) -> None:
        """Get the newest catalog. In an old one, a table that exists could seem to be gone."""
        if not await self.context.catalog.confirm():
            raise unavailable("Auto-admin does not answer.")

    async def run(self, step: Step, resource: StackResource, before: Callable[[], Awaitable[None]]) -> None:
        """Make the step's requests, and await `before` ahead of each. Deleting what is already gone is no error."""

        async def attempt() -> None:
            for name, request in list(step(self.site())):
                await before()
                try:
                    await self.invoke(name, request, resource.fixed_id)
                except ApiError as error:
                    if not (error.type in _GONE_TYPES and ("Delete" in name or "Deregister" in name)):
                        raise

        await self.with_retries(attempt)

    def authorize(self, step: Step) -> None:
        """Check that the caller may make the requests that the step needs now."""
        with suppress_api_errors("ResourceInUseException"):  # a step that waits names no requests yet
            for name, request in step(self.site()):
                # Without a replica, this only validates and authorizes the request in this region.
                self.context.check_in_replica(name, deepcopy(request), self.context.caller, None)

    async def with_retries[T](self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Repeat the attempt with the newest catalog while its failure may pass."""
        clock, backoff = self.context.clock, Backoff(PAUSE_MIN_S, PAUSE_MAX_S)
        # An outage is timed from the last real answer, and the wait for a busy resource from the beginning.
        began = answered = clock.boottime()
        while True:
            try:
                if backoff.retries:
                    await self.confirm()
                return await attempt()
            except ApiError as error:
                now, is_outage = clock.boottime(), error.status >= 500
                is_busy = (
                    error.type in _BUSY_TYPES or error.reason is Reason.BUSY or isinstance(error, TableLockedError)
                )
                if not ((is_outage and now < answered + OUTAGE_S) or (is_busy and now < began + BUSY_S)):
                    raise
                answered = answered if is_outage else now
            await asyncio.sleep(backoff.next())

    async def invoke(self, name: str, request: dict[str, Any], fixed_id: str = "") -> Any:
        """Run one operation as the stack's caller, and return its decoded response."""
        context = self.context
        answer = await context.invoke(name, deepcopy(request), context.caller, fixed_id, context.is_rollback)
        return orjson.loads(answer or b"{}")

    async def has_items(self, loss: TableLoss) -> bool | None:
        """Return whether a planned deletion would lose items, or None if only another region could tell.

        The loss `is_whole` if the local table goes too, not only other replicas. It `is_shared` if other regions may
        hold items that have not arrived here.
        """
        if loss.is_whole and await self._has_local_items(loss.name):
            return True
        return None if loss.is_shared else False

    async def _has_local_items(self, name: str) -> bool:
        """Return whether the table has an item. This needs a consistent Scan, since ItemCount lags."""
        request: dict[str, Any] = {"TableName": name, "Select": "COUNT", "Limit": 1, "ConsistentRead": True}
        while True:
            try:
                page = await self.invoke("Scan", request)
            except ApiError as error:
                if error.type == "ResourceNotFoundException":
                    return False
                raise
            if page["Count"] or "LastEvaluatedKey" not in page:
                return bool(page["Count"])
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"]
