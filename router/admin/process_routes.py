"""The routes on which a router reports on itself and on the processes that it knows, for a support bundle."""

from collections.abc import Awaitable, Callable
from typing import Final
from urllib.parse import unquote

from trizone.api.http.messages import HttpRequest
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.process_report import METHODS, PATH, RELAY_PATH, ProcessReporter
from trizone.cluster.security.access import AUTO_ADMIN, REPLICATOR, STORAGE_NODE
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import validation
from trizone.router.admin.routes import AdminRoute, refuse_web_pages
from trizone.router.core.catalog import RouterCatalog

RELAY_TIMEOUT_S: Final = 30.0
"""The command decides how long it waits. This only ends the calls that it has given up."""


def process_routes(
    settings: RouterSettings,
    transport: Transport,
    catalog: RouterCatalog,
    metrics: Callable[[], Awaitable[bytes]] | None,
) -> list[AdminRoute]:
    """Return the route for the router's own report, and the one that fetches another process's."""
    cluster_id = settings.cluster_id.encode()

    async def own(request: HttpRequest) -> bytes:
        refuse_web_pages(request, "read settings")
        return await ProcessReporter(settings, metrics).report()

    async def relay(request: HttpRequest) -> bytes:
        refuse_web_pages(request, "read settings")
        address = unquote(request.target.decode("latin-1").removeprefix(RELAY_PATH))
        roles = {
            **{node.address: STORAGE_NODE for node in catalog.topology.nodes.values()},
            **dict.fromkeys(settings.auto_admins, AUTO_ADMIN),
            **dict.fromkeys(settings.replicators, REPLICATOR),
        }
        if address not in roles:
            raise validation("This router knows no process at that address")
        to = Envelope(next((node.id for node in catalog.topology.nodes.values() if node.address == address), 0))
        try:
            report = await transport.call(address, METHODS[roles[address]], cluster_id, RELAY_TIMEOUT_S, to)
        except (TransportError, OSError) as error:
            raise validation(str(error)) from None  # the one type of error whose text the command shows
        if not report:
            raise validation("The process at that address belongs to another cluster")
        return report

    return [AdminRoute(PATH, own), AdminRoute(RELAY_PATH, relay, is_prefix=True)]
