"""Asks the storage nodes directly for their reports and their copies of the catalog, which needs no leader."""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field

from trizone.autoadmin.adoption import fetch_copy, is_lacked
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.recovery import BRIEF_PATIENCE_S, RecoveryRefusedError
from trizone.cluster.clients.survey import TIMEOUT_S
from trizone.cluster.identity.rules import RefusalCause
from trizone.cluster.net.transport import CallRefusedError, Transport, TransportError
from trizone.cluster.wire import node_pb2


@dataclass
class NodeSurvey:
    """The answers by node id. `copies` has each catalog that auto-admin's lacks once, under one node that holds it."""

    reports: dict[int, node_pb2.Report] = field(default_factory=dict)
    copies: dict[int, Topology] = field(default_factory=dict)


async def survey_nodes(transport: Transport, own: Topology, seeds: Iterable[str]) -> NodeSurvey:
    """Ask the nodes at `seeds`, and all that `own` or a newer copy lists. Raises RecoveryRefusedError."""
    survey = NodeSurvey()
    asked: set[str] = set()
    known = {*seeds, *(place.address for place in own.nodes.values())}
    while addresses := sorted(known - asked):
        asked.update(addresses)
        for report in await asyncio.gather(*(_report_at(transport, own.cluster_id, each) for each in addresses)):
            is_foreign = own.is_founded and report.history not in ("", own.history.id)
            if not report.node.node or report.node.node in own.former_nodes or is_foreign:
                continue
            survey.reports[report.node.node] = report
            if all(is_lacked(each, report) for each in (own, *survey.copies.values())):
                copy = await fetch_copy(transport, own.cluster_id, report.node)
                if copy is None:
                    reason = f"Node {report.node.name} does not send its copy of the catalog."
                    raise RecoveryRefusedError(reason, BRIEF_PATIENCE_S)
                survey.copies[report.node.node] = copy
                known.update(place.address for place in copy.nodes.values())
    return survey


async def _report_at(transport: Transport, cluster_id: str, address: str) -> node_pb2.Report:
    """Return the report of the cluster's node at this address, or an empty one."""
    request = node_pb2.CatalogRequest(cluster_id=cluster_id).SerializeToString()
    try:
        return node_pb2.Report.FromString(await transport.call(address, "Node/Status", request, TIMEOUT_S))
    except CallRefusedError as error:
        if error.cause == RefusalCause.COPY:  # the node runs, and follows another auto-admin
            raise RecoveryRefusedError(str(error), BRIEF_PATIENCE_S) from None
        return node_pb2.Report()
    except TransportError, OSError:
        return node_pb2.Report()
