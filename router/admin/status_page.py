"""The pages that `trizone status`, `tables` and `regions status` read when they have only an endpoint.

A *survey* asks the cluster's processes for their state. The router runs it for the client, and returns it as JSON.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

import msgspec

from trizone.api.http.messages import HttpRequest
from trizone.cluster.clients.survey import (
    DISK_PATH,
    PATH,
    QUICK_PATH,
    QUICK_TIMEOUT_S,
    REGIONS_PATH,
    TIMEOUT_S,
    ReplicatorSurvey,
    Survey,
    add_disk_use,
    survey_replicators,
    take_survey,
)
from trizone.cluster.net.transport import Transport
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire.common_pb2 import RouterRecord
from trizone.dynamo.access.condition_keys import unevaluable_denies
from trizone.dynamo.access.readings import ambiguous_policies
from trizone.dynamo.access.user import User
from trizone.router.admin.policy_lint import unmatched_denies
from trizone.router.admin.policy_watch import stored_policies
from trizone.router.admin.routes import AdminRoute
from trizone.router.core.catalog import RouterCatalog

POLICIES_PER_TURN = 32
"""A survey checks so many policies before it lets the router serve other requests."""


def status_routes(
    settings: RouterSettings,
    transport: Transport,
    own: RouterRecord,
    catalog: RouterCatalog,
    file_users: Sequence[User],
) -> list[AdminRoute]:
    """One route for each page. `own` is this router's record, and `file_users` are those of the credentials file."""

    async def cluster(timeout_s: float = TIMEOUT_S) -> Survey:
        nodes = {node.address for node in catalog.topology.nodes.values()}
        survey = await take_survey(
            transport, settings.cluster_id, settings.region, settings.auto_admins, nodes, timeout_s, own_router=own
        )
        # Add the warnings about Deny statements that cannot be evaluated, or that can never match.
        survey.unevaluable_denies.extend(unevaluable_denies(file_users, ()))
        survey.ambiguous_policies.extend(ambiguous_policies(file_users, ()))
        regions = {settings.region, *settings.regions}
        policies = list(stored_policies(catalog.topology, file_users))
        for start in range(0, len(policies), POLICIES_PER_TURN):
            batch = policies[start : start + POLICIES_PER_TURN]
            survey.unmatched_denies.extend(unmatched_denies(batch, settings.account_id, regions))
            await asyncio.sleep(0)
        return survey

    async def disks() -> Survey:
        return await add_disk_use(await cluster(), transport, settings.cluster_id)

    async def regions() -> ReplicatorSurvey:
        return await survey_replicators(transport, settings.cluster_id, settings.region, settings.replicators)

    surveys = {
        PATH: _Page(cluster),
        QUICK_PATH: _Page(lambda: cluster(QUICK_TIMEOUT_S)),
        DISK_PATH: _Page(disks),
        REGIONS_PATH: _Page(regions),
    }
    return [AdminRoute(path, page.body) for path, page in surveys.items()]


class _Page:
    """Runs one survey at a time. Requests that arrive during a survey share its result."""

    def __init__(self, survey: Callable[[], Coroutine[Any, Any, object]]) -> None:
        self._survey = survey
        self._running: asyncio.Task[object] | None = None

    async def body(self, _request: HttpRequest) -> bytes:
        if self._running is None or self._running.done():
            self._running = asyncio.create_task(self._survey())
        return msgspec.json.encode(await self._running)
