"""The metrics of the mappings and Kinesis destinations that routers deliver.

A *mapping* sends a stream to a function. Each router keeps a *consumer* for it, but only the *owner*, which holds its
lease, delivers. `consumer.term` is that period of ownership, or None. Routers leave `local` mappings to other
processes.
"""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from trizone.cluster.catalog.destinations import all_deliveries, must_wait
from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import KINESIS_LABEL

if TYPE_CHECKING:
    from trizone.router.triggers.runner import ConsumerRunner

_PREFIX: Final = "trizone_router_trigger"
_LABELS: Final = ("kind", "table", "target", "mapping")
_COUNTERS: Final = {
    "handled": ("records_handled", "Records that this router has delivered."),
    "dropped": ("records_dropped", "Records that this router has given up."),
    "failures": ("failures", "Failure records: batches that were given up, and records that expired unread."),
    "failed_calls": ("failed_calls", "Calls of the function or of Kinesis that failed."),
}


def trigger_metrics(runners: Sequence[ConsumerRunner], topology: Topology) -> Iterable[Metric]:
    """Yield the metric families. A deleted mapping's series disappear.

    A mapping's counters are reported before this router owns it, so that Prometheus sees their first increase.
    """
    lag = GaugeMetricFamily(f"{_PREFIX}_lag_seconds", "Age of the oldest waiting record, at the owner.", labels=_LABELS)
    counters = {
        field: CounterMetricFamily(f"{_PREFIX}_{name}", text, labels=_LABELS)
        for field, (name, text) in _COUNTERS.items()
    }
    owned = {"lambda": 0, "kinesis": 0}
    for consumer in [each for runner in runners for each in runner.consumers.values()]:
        if (mapping := consumer.mapping) is None:
            continue
        kind = "kinesis" if mapping.uuid.startswith(KINESIS_LABEL) else "lambda"
        labels = (kind, mapping.table_name, mapping.function_name.rpartition("/")[2], mapping.uuid)
        for field, count in consumer.counts().items():
            counters[field].add_metric(labels, count)
        if (term := consumer.term) is not None:
            owned[kind] += mapping.enabled and term.lease.is_held
            lag.add_metric(labels, term.lag_s())
    enabled = {
        "lambda": sum(each.enabled and not each.local for each in MAPPINGS.all(topology.records).values()),
        "kinesis": sum(not must_wait(topology, each) for each in all_deliveries(topology)),
    }
    yield from (lag, *counters.values())
    yield _by_kind("enabled", "Mappings and destinations that some router should deliver.", enabled)
    yield _by_kind("owned", "Mappings and destinations that this router delivers.", owned)


def _by_kind(name: str, text: str, counts: dict[str, int]) -> Metric:
    family = GaugeMetricFamily(f"{_PREFIX}s_{name}", text, labels=("kind",))
    for kind, count in counts.items():
        family.add_metric((kind,), count)
    return family
