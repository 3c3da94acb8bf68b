"""One temporary cluster of the test server, from its start to its end."""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Collection
from contextlib import AsyncExitStack, closing, suppress
from functools import partial

from msgspec.structs import replace

from trizone.client.router_client import RouterClient
from trizone.client.target import parse_endpoint
from trizone.cluster.runtime.clock import AdvancingClock
from trizone.cluster.runtime.tasks import start
from trizone.cluster.settings import LOG_SEGMENT_BYTES_MIN
from trizone.dynamo.errors import ApiError, unavailable, validation
from trizone.dynamo.table import encode_table
from trizone.errors import ClientError, CommandError
from trizone.launcher.services import Services
from trizone.local.temporary import temporary_folder
from trizone.router.access.permissions import Arns
from trizone.router.http.buffers import UnsentReplies
from trizone.router.http.messages import HttpRequest, HttpResponse, Respond
from trizone.router.json_protocol import JsonProtocol
from trizone.single_process.addressing import Owner
from trizone.single_process.options import Prepare, ServerOptions

_log = logging.getLogger(__name__)


def error_response(error: ApiError) -> HttpResponse:
    """The answer to a request that no cluster has served."""
    return JsonProtocol("").encode_error(error, "0", Arns("", ""))


class Tenant:
    """It starts at once. Requests wait until it has its seed, and each is answered even if the cluster ends first."""

    def __init__(
        self,
        owner: Owner,
        options: ServerOptions,
        clock: AdvancingClock,
        prepare: Prepare | None,
        replies: UnsentReplies,
    ) -> None:
        self.owner = owner
        self._options = options
        self._services: Services | None = None
        self._failure: ApiError | None = None
        self._loader: RouterClient | None = None
        self._unanswered: dict[int, tuple[HttpRequest, Respond]] = {}
        self._stack = AsyncExitStack()
        self._starting = start(partial(self._start, clock, prepare, replies))

    async def services(self) -> Services:
        """Wait for the start. Raises ApiError if it has failed, or the cluster has ended."""
        await asyncio.wait([self._starting])
        if self._failure is not None:
            raise self._failure.detached()
        assert self._services is not None
        return self._services

    def handle(self, request: HttpRequest, respond: Respond) -> None:
        """Answer a request, at once or later."""
        self._unanswered[id(request)] = request, respond
        self._pass_on(request)

    def abandon(self, request: HttpRequest) -> None:
        """Tell the router that the client has gone, if this cluster has its request."""
        if self._services is not None and id(request) in self._unanswered:
            self._services.router.abandon(request)

    async def table_names(self) -> set[str]:
        """The names of the users' tables. A cluster that has failed has none."""
        with suppress(ApiError):
            return set((await self.services()).router.catalog.topology.table_names())
        return set()

    async def keep_only(self, names: Collection[str], prepare: Prepare | None) -> None:
        """Delete all other tables, even protected ones, and load the seed again. Raises ApiError."""
        services = await self.services()
        catalog, faults = services.router.catalog, services.router.faults
        for name in (await self.table_names()).difference(names):
            if (table := catalog.table(name)).deletion_protection:
                unprotected = encode_table(replace(table, deletion_protection=False))
                version = catalog.topology.tables[table.id].version
                await catalog.changes.update_table(name, unprotected, table.schema_version, version)
            await catalog.changes.delete_table(name)
        had_faults, faults.active = faults.active, False  # they are meant for the test's requests, not the seed's
        try:
            await self._prepare(services, prepare)
        finally:
            faults.active |= had_faults

    async def close(self) -> None:
        """Stop the cluster and remove its data."""
        self._failure = unavailable("The test server was reset or stopped during this request")
        self._pass_all_on()
        if self._loader is not None:
            self._loader.close()
        await asyncio.wait([self._starting])
        await self._stack.aclose()

    async def _start(self, clock: AdvancingClock, prepare: Prepare | None, replies: UnsentReplies) -> None:
        options, (key, region) = self._options, self.owner
        try:
            services = Services(
                region,
                self._stack.enter_context(temporary_folder()),
                clock=clock,
                replies=replies,
                router_settings=options.router_values | ({"account_id": key} if re.fullmatch("[0-9]{12}", key) else {}),
                admin_settings=options.admin_values,
                log_segment_bytes=LOG_SEGMENT_BYTES_MIN,
                **options.node_values,
            )
            await self._prepare(await self._stack.enter_async_context(services), prepare)
            self._services = services
        except ApiError as error:
            self._failure = error
        except Exception as error:
            _log.exception("a cluster did not start")
            self._failure = validation(f"The test server could not start a cluster: {error}")
        self._pass_all_on()

    async def _prepare(self, services: Services, prepare: Prepare | None) -> None:
        if prepare is not None and self._failure is None:
            self._loader = RouterClient(
                parse_endpoint(f"http://{services.router.address}"), {"AWS_REGION": self.owner.region}
            )
            try:
                with closing(self._loader):
                    await asyncio.to_thread(prepare, self._loader)
            except (CommandError, ClientError) as error:
                raise validation(str(error)) from None

    def _pass_all_on(self) -> None:
        for request, _ in list(self._unanswered.values()):
            self._pass_on(request)

    def _pass_on(self, request: HttpRequest) -> None:
        if self._failure is not None:
            request.leave_intake()
            self._answer(request, error_response(self._failure))
        elif self._services is not None:
            self._services.router.queue.add(request, partial(self._answer, request))

    def _answer(self, request: HttpRequest, answer: HttpResponse) -> None:
        if waiting := self._unanswered.pop(id(request), None):
            waiting[1](answer)
