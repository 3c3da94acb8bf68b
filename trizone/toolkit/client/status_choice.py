"""Chooses the way to read a cluster's status, and imports only that one: either gRPC or HTTP."""

from typing import TYPE_CHECKING

from trizone.toolkit.client.located_cluster import LocatedCluster
from trizone.toolkit.client.target import Endpoint

if TYPE_CHECKING:
    from trizone.toolkit.client.status_reading import StatusReader


def status_reader(cluster: LocatedCluster) -> StatusReader:
    """Return a reader that asks the processes, or a router if only an endpoint is known."""
    if isinstance(cluster.target, Endpoint):
        from trizone.toolkit.client.relayed_status import RelayedStatusReader
        from trizone.toolkit.client.router_client import RouterClient

        return RelayedStatusReader(RouterClient(cluster.target, cluster.variables))
    from trizone.toolkit.client.direct_status import DirectStatusReader

    return DirectStatusReader(cluster)
