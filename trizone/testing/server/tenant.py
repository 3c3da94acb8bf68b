"""Runs a tenant: the temporary cluster that the test server keeps for one access key and region.

A tenant may have a seed, the initial tables and items that the function `prepare` loads before any request is served.
"""

import asyncio
import logging
import re
from collections.abc import Collection, Iterator
from contextlib import AsyncExitStack, closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from trizone.api.arns import Arns
from trizone.api.http.buffers import UnsentReplies
from trizone.api.http.messages import HttpRequest, HttpResponse, Respond
from trizone.cluster.runtime.clock import AdvancingClock
from trizone.cluster.runtime.tasks import start
from trizone.cluster.settings import LOG_SEGMENT_BYTES_MIN
from trizone.dynamo.errors import ApiError, unavailable, validation
from trizone.dynamo.table import encode_table
from trizone.router.embedding import JsonProtocol
from trizone.testing.embedded.services import Services
from trizone.testing.server.addressing import Owner
from trizone.testing.server.options import Prepare, ServerOptions
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.temporary import temporary_folder

if TYPE_CHECKING:
    from trizone.toolkit.client.router_client import RouterClient

HELD_MAX = 1_000
"""The most requests that wait for a start or a seed. SDKs retry the others."""

_log = logging.getLogger("trizone.single_process.tenant")  # its released name in JSON logs


def error_response(error: ApiError) -> HttpResponse:
    """Return the response to a request that no cluster has served."""
    return JsonProtocol("").encode_error(error, "0", Arns("", ""))


class Tenant:
    """One cluster of the test server. The constructor starts it in the background.

    Requests wait until it has its seed, and each is answered even if the cluster ends first.
    """

    def __init__(
        self,
        owner: Owner,
        options: ServerOptions,
        clock: AdvancingClock,
        prepare: Prepare | None,
        replies: UnsentReplies,
    ) -> None:
        self.owner = owner
        self.seeded: set[str] = set()
        """The ids of the tables that the seed has created."""
        self.is_idle = False
        """Whether it was cleared, and nobody has asked for it since."""
        self._options = options
        self._due: Prepare | None = None  # the seed to load before the next POST or PUT
        self._services: Services | None = None  # None while the cluster starts or loads a seed
        self._failure: ApiError | None = None
        self._loader: RouterClient | None = None
        self._unanswered: dict[int, tuple[HttpRequest, Respond]] = {}  # by id(request)
        self._held: list[HttpRequest] = []  # the requests that wait for the start or the seed
        self._stack = AsyncExitStack()
        self._starting = start(partial(self._start, clock, prepare, replies))

    async def services(self) -> Services:
        """Return the services once they have started. Raises ApiError if that has failed, or the cluster has ended."""
        while not self._starting.done():  # a loop, because `handle` may replace the task to load a seed
            await asyncio.wait([self._starting])
        if self._failure is not None:
            raise self._failure.detached()
        assert self._services is not None
        return self._services

    def handle(self, request: HttpRequest, respond: Respond) -> None:
        """Answer a request, at once or later."""
        self._unanswered[id(request)] = request, respond
        self.is_idle = False  # a reset may have come since the request was routed here
        if self._due is not None and self._services is not None and request.method in (b"POST", b"PUT"):
            # Load the pending seed. Without `_services`, requests are held until `_open` has finished.
            self._starting = start(partial(self._open, self._services, self._due))
            self._services = None
            self._due = None
        self._pass_on(request)

    def abandon(self, request: HttpRequest) -> None:
        """Tell the router that the client has gone, if this cluster has its request."""
        if self._services is not None and id(request) in self._unanswered:
            self._services.router.abandon(request)

    async def tables(self) -> dict[str, str]:
        """Return the TableId of each user's table, by name. Raises ApiError."""
        return _table_ids(await self.services())

    async def delete_tables(self, names: Collection[str], prepare: Prepare | None) -> None:
        """Delete these tables even if they are protected. The next request waits for `prepare`. Raises ApiError."""
        services = await self.services()
        await services.faults.end_transitions()
        catalog = services.router.catalog
        for name in names:
            table = catalog.table(name)
            if table.deletion_protection:
                unprotected = encode_table(replace(table, deletion_protection=False))
                version = catalog.topology.tables[table.id].version
                await catalog.changes.update_table(name, unprotected, table.schema_version, version)
            await catalog.changes.delete_table(name)
        self._due = prepare

    async def clear(self) -> bool:
        """Delete all data, which is much quicker than a new start. Return False if only a new start would do."""
        if self._services is None or self._failure is not None or self._unanswered:
            return False
        if self.is_idle:
            return True
        self.is_idle = True
        self.seeded = set()
        self._due = None
        return await self._services.clear()

    async def close(self) -> None:
        """Stop the cluster and remove its data."""
        self._failure = unavailable("The test server was reset or stopped during this request")
        for request, _ in list(self._unanswered.values()):
            self._pass_on(request)  # answers it with the failure
        if self._loader is not None:
            self._loader.close()
        await asyncio.wait([self._starting])
        await self._stack.aclose()

    async def _start(self, clock: AdvancingClock, prepare: Prepare | None, replies: UnsentReplies) -> None:
        options = self._options
        key, region = self.owner
        account = {"account_id": key} if re.fullmatch("[0-9]{12}", key) else {}  # such a key names an AWS account
        try:
            services = Services(
                region,
                self._stack.enter_context(temporary_folder()),
                clock=clock,
                replies=replies,
                lazy_partitions=True,
                router_settings=options.router_values | account,
                admin_settings=options.admin_values,
                log_segment_bytes=LOG_SEGMENT_BYTES_MIN,
                **options.node_values,
            )
            await self._stack.enter_async_context(services)
            await self._open(services, prepare)
        except Exception as error:
            _log.exception("a cluster did not start")
            self._failure = validation(f"The test server could not start a cluster: {error}")
            self._release()

    async def _open(self, services: Services, prepare: Prepare | None) -> None:
        """Load the seed, and then serve. Faults are meant for the test's requests, so the seed's go around them."""
        if prepare is not None and self._failure is None:
            from trizone.toolkit.client.router_client import RouterClient  # only a seed needs an HTTP client

            router = services.router
            before = _table_ids(services).values()
            self._loader = RouterClient(parse_endpoint(f"http://{router.address}"), {"AWS_REGION": self.owner.region})
            try:
                with closing(self._loader), without_faults(services):
                    await asyncio.to_thread(prepare, self._loader)
            except Exception as error:  # the held requests need an answer in any case
                self._failure = validation(str(error))
            self.seeded = set(_table_ids(services).values()).difference(before)
        self._services = services
        self._release()

    def _release(self) -> None:
        """Pass on the requests that have waited for the start or the seed."""
        held = self._held
        self._held = []
        for request in held:
            self._pass_on(request)

    def _pass_on(self, request: HttpRequest) -> None:
        """Give the request to the router, hold it until the cluster is ready, or answer it with an error."""
        if self._failure is not None:
            request.leave_intake()  # releases its share of the server's memory budget for request bodies
            self._answer(request, error_response(self._failure))
        elif self._services is not None:
            self._services.router.queue.add(request, partial(self._answer, request))
        elif len(self._held) < HELD_MAX:
            self._held.append(request)
        else:
            request.leave_intake()
            self._answer(request, error_response(unavailable("Too many requests are waiting for this cluster")))

    def _answer(self, request: HttpRequest, answer: HttpResponse) -> None:
        if waiting := self._unanswered.pop(id(request), None):
            _, respond = waiting
            respond(answer)


@contextmanager
def without_faults(services: Services) -> Iterator[None]:
    """Suspend the faults for requests during the block, in which the test server sends its own."""
    faults = services.router.faults
    had_faults = faults.active
    faults.active = False
    try:
        yield
    finally:
        faults.active |= had_faults


def _table_ids(services: Services) -> dict[str, str]:
    topology = services.router.catalog.topology
    tables = (topology.table_named(name) for name in topology.table_names())
    return {table.name: table.table_id for table in tables if table}
