"""The Prometheus metrics of a storage node's impairment and broken links.

A node is *impaired* while it runs but works badly, as with a slow disk, and for a time of *probation* afterwards. A
link is *broken* if one process cannot reach a node; another node may then *relay* its requests. `metrics.py` calls
`impairment_metrics` on each scrape.
"""

from collections.abc import Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from trizone.cluster.impairments import Impairment
from trizone.storagenode.node import StorageNode

_PREFIX = "trizone_storagenode_"


def impairment_metrics(node: StorageNode) -> Iterator[Metric]:
    """Yield the node's state, and the measurements that no histogram shows."""
    impaired = GaugeMetricFamily(
        f"{_PREFIX}impaired", "1 while the node is impaired for this reason, probation included.", labels=("reason",)
    )
    for reason in Impairment:
        impaired.add_metric((reason.value,), node.impairment.reason == reason)
    yield impaired
    yield CounterMetricFamily(
        f"{_PREFIX}impairments", "Times the node became impaired.", node.assembly.impairment.monitor.times_impaired
    )
    yield GaugeMetricFamily(
        f"{_PREFIX}flush_age_seconds", "How long the log has been waiting for the disk.", node.flusher.busy_for()
    )
    yield GaugeMetricFamily(
        f"{_PREFIX}peer_round_trip_seconds",
        "Of a heartbeat to the nearest peer; 0 while the node sends none.",
        node.assembly.impairment.monitor.signs.round_trip_s,
    )
    yield _broken_links(node)


def _broken_links(node: StorageNode) -> Metric:
    family = GaugeMetricFamily(
        f"{_PREFIX}link_broken",
        "1 while this node relays the requests of source to target, or its own heartbeats to target go unanswered.",
        labels=("source", "target", "relayed"),
    )
    places = node.topology.nodes
    links = {
        (link.source, places[link.node].name, "true" if link.is_relayed else "false")
        for link in node.assembly.endpoints.broken_links()
        if link.node in places
    }
    for labels in sorted(links):
        family.add_metric(labels, 1)
    return family
