"""Reports the state of a replicator's links and journals, for `trizone regions status` and as Prometheus metrics.

A link sends one partition's changes to one region. A journal is the log of a table with strong consistency. One
replicator of a region owns its journals, while the others are on *standby*.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final, Protocol

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from trizone.cluster.wire import regions_pb2
from trizone.dynamo.table import LinkRecord

LABELS: Final = ("table", "receiving_region")


@dataclass(slots=True)
class LinkState:
    """The state of one partition's link to one region, which the link updates. Times are Unix times; 0 means never."""

    sent: int = 0  # changes that the region has accepted durably
    won: int = 0  # changes that it has written
    conflicts: int = 0  # changes that lost to a later write there
    waiting: int = 0  # changes that it may not have, by the leader's last report
    waiting_since_ms: int = 0  # when the oldest of those was made
    parked: bool = False  # the changes are too far ahead of the region's clock
    cut_off: bool = False  # the region fell too far behind, so no changes are kept for it
    is_unconfirmed: bool = False  # no roll call has passed since the link started, or the last one has failed
    went_back: bool = False  # the partition lacks a state that the region attests
    filled: bool = False  # the backfill of items that predate the replica is complete
    standby: bool = False  # another replicator runs the link
    last_error: str = ""
    last_error_at: float = 0.0
    is_failing: bool = False  # no step has succeeded since the last error

    def failed(self, error: str, now: float) -> None:
        """Record an error as the latest."""
        self.last_error, self.last_error_at, self.is_failing = error, now, True


@dataclass(slots=True)
class TableLink:
    """The links of all of a table's partitions to one region. `state` is that of the region's replica."""

    table: str
    region: str
    state: str
    partitions: list[LinkState]
    link: LinkRecord = field(default_factory=LinkRecord)
    explanation: str = ""
    refill_error: str = ""
    is_copied: bool = False

    @property
    def pending(self) -> int:
        """The number of changes that the region may not have."""
        return sum(each.waiting for each in self.partitions)

    @property
    def condition(self) -> str:
        """The link's state, or UNCONFIRMED while the table waits because its files are a copy."""
        return "UNCONFIRMED" if self.is_copied else self.link.state

    def lag(self, now: float) -> float:
        """Return the age in seconds of the oldest pending change or unfilled gap, or 0 if there is none."""
        times = (self.link.since_ms, *(each.waiting_since_ms for each in self.partitions))
        since = min(filter(None, times), default=0)
        return max(0.0, now - since / 1000) if since else 0.0

    def to_wire(self, now: float) -> regions_pb2.LinkStatus:
        """Sum up the partitions for `trizone regions status`, with the latest error of any."""
        latest = max(self.partitions, key=lambda each: each.last_error_at, default=LinkState())
        link = self.condition
        explanation = self.explanation
        if link == "INTACT" and self.state == "ACTIVE" and any(each.is_unconfirmed for each in self.partitions):
            link = "UNCONFIRMED"
            explanation = f"Table {self.table} waits for {self.region} to confirm that no region went back to a copy."
        return regions_pb2.LinkStatus(
            table=self.table,
            region=self.region,
            state=self.state,
            pending=self.pending,
            lag_seconds=self.lag(now),
            sent=sum(each.sent for each in self.partitions),
            conflicts=sum(each.conflicts for each in self.partitions),
            parked=any(each.parked for each in self.partitions),
            last_error=self.refill_error or latest.last_error,
            last_error_ms=int((now if self.refill_error else latest.last_error_at) * 1000),
            has_recovered=not (self.refill_error or any(each.is_failing for each in self.partitions)),
            link=link,
            explanation=explanation,
        )


class MetricsSource(Protocol):
    """What `ReplicatorMetrics` reads from the replicator."""

    def table_links(self) -> list[TableLink]:
        """Return all links, by table and region."""
        ...

    def now(self) -> float:
        """Return the wall time, in seconds since the Unix epoch."""
        ...

    def unreachable(self) -> list[str]:
        """Return the regions whose last call failed."""
        ...


class ReplicatorMetrics(Collector):
    """The replicator's metrics, computed on each scrape."""

    def __init__(self, replicator: MetricsSource) -> None:
        self._replicator = replicator

    def collect(self) -> Iterator[CounterMetricFamily | GaugeMetricFamily]:
        lag = GaugeMetricFamily(
            "trizone_region_lag_seconds", "Age of the oldest change that a region may not have.", labels=LABELS
        )
        pending = GaugeMetricFamily(
            "trizone_region_pending_changes", "Changes that a region may not have.", labels=LABELS
        )
        parked = GaugeMetricFamily(
            "trizone_region_parked", "1 while changes are too far ahead of a region's clock.", labels=LABELS
        )
        sent = CounterMetricFamily(
            "trizone_region_changes_sent", "Changes that a region has taken for good.", labels=LABELS
        )
        conflicts = CounterMetricFamily(
            "trizone_region_conflicts", "Of those, changes that lost against a later write.", labels=LABELS
        )
        troubled = GaugeMetricFamily(
            "trizone_region_link_state",
            "1 while a link is broken, refilling, held, dissolved or unconfirmed after a copy, and otherwise 0.",
            labels=(*LABELS, "state"),
        )
        now = self._replicator.now()
        for link in self._replicator.table_links():
            labels = (link.table, link.region)
            troubled.add_metric((*labels, link.condition.lower()), link.condition != "INTACT")
            lag.add_metric(labels, link.lag(now))
            pending.add_metric(labels, link.pending)
            parked.add_metric(labels, any(each.parked for each in link.partitions))
            sent.add_metric(labels, sum(each.sent for each in link.partitions))
            conflicts.add_metric(labels, sum(each.conflicts for each in link.partitions))
        unreachable = GaugeMetricFamily(
            "trizone_region_unreachable", "1 while a region does not answer.", labels=("receiving_region",)
        )
        for region in self._replicator.unreachable():
            unreachable.add_metric((region,), 1)
        yield from (lag, pending, parked, sent, conflicts, unreachable, troubled)


# Each metric is (the end of its name, its help text, the function that reads its value).
_JOURNAL_GAUGES: Final[tuple[tuple[str, str, Callable[[regions_pb2.JournalStatus], float]], ...]] = (
    ("kept_entries", "Entries that this region's copy of a journal holds.", lambda each: each.kept),
    ("unapplied_entries", "Committed entries that this region's table lacks.", lambda each: each.unapplied),
    ("silent_regions", "On a journal's leader, the regions that do not answer.", lambda each: len(each.silent)),
    ("trouble", "1 while this region does not vote, apply or take writes.", lambda each: bool(each.trouble)),
)
_JOURNAL_COUNTERS: Final[tuple[tuple[str, str, Callable[[regions_pb2.JournalStatus], float]], ...]] = (
    ("writes", "This region's writes that a journal has committed.", lambda each: each.writes),
    ("conflicts", "This region's writes that ended with a conflict.", lambda each: each.conflicts),
)


class JournalMetrics(Collector):
    """The metrics of strong tables. A replicator that does not own the journals reports only `has_leader`, as 0."""

    def __init__(self, region: str, journals: Callable[[], list[regions_pb2.JournalStatus]]) -> None:
        self._region, self._journals = region, journals

    def collect(self) -> Iterator[CounterMetricFamily | GaugeMetricFamily]:
        labels = ("region", "table")
        # Labels must be unique, so keep one journal per table name: an ended one may linger beside its successor.
        journals = {each.table: each for each in self._journals()}
        has_leader = GaugeMetricFamily(
            "trizone_journal_has_leader", "1 while this replicator runs a journal and knows its leader.", labels=labels
        )
        for table, journal in journals.items():
            has_leader.add_metric((self._region, table), bool(journal.leader))
        yield has_leader
        for kind, metrics in ((GaugeMetricFamily, _JOURNAL_GAUGES), (CounterMetricFamily, _JOURNAL_COUNTERS)):
            for name, text, value_of in metrics:
                family = kind(f"trizone_journal_{name}", text, labels=labels)
                for table, journal in journals.items():
                    if not journal.standby:
                        family.add_metric((self._region, table), value_of(journal))
                yield family
