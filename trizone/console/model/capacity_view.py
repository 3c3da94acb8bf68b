"""The content of a table's Capacity tab.

Throttling has two switches: the cluster's mode, and the table's own, which overrides it. `HotKeys.consumed` and
`HotKeys.refused` have a pair of (read, write) units a second for each *step* of `CAPACITY_STEP_SECONDS`, oldest first.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from trizone.cluster.catalog.convert import record_from_wire
from trizone.cluster.catalog.records import merge_records
from trizone.cluster.catalog.throttling import DEFAULT_POLICY, POLICIES, POLICY_ID
from trizone.cluster.monitoring.hot_keys import CAPACITY_STEP_SECONDS, HotKey, HotKeys
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.console.model.actions import Json
from trizone.console.model.cells import Cells, GridCell, rate_text, share
from trizone.console.model.charts import time_chart
from trizone.console.model.cluster_forms import SWITCHES
from trizone.console.model.values import key_text
from trizone.dynamo.table import Table, decode_table
from trizone.dynamo.throttling import DIRECTIONS, Direction
from trizone.dynamo.throughput_limits import ThrottlingPolicy

HEADROOM_MAX: Final = 20
"""A limit that is more than this many times the traffic would flatten the chart, so only the legend has it."""
# The labels of the limits that users set, by the limit's `cause`.
_LIMIT_NAMES: Final = {"ProvisionedThroughput": "Provisioned", "MaxOnDemandThroughput": "Maximum"}


class TableThrottling(NamedTuple):
    """The cluster's policy, and the table as the catalog has it."""

    policy: ThrottlingPolicy
    table: Table

    @classmethod
    def of(cls, catalog: CatalogUpdate, name: str) -> TableThrottling:
        """Find the policy and the named table in the cluster's catalog. Raises ValueError if it lacks the table."""
        policy = POLICIES.get(merge_records({}, map(record_from_wire, catalog.records)), POLICY_ID)
        if (record := next((each for each in catalog.tables if each.name == name), None)) is None:
            raise ValueError(f"The cluster's catalog shows no table {name}")
        return cls(policy or DEFAULT_POLICY, decode_table(record.definition))

    @property
    def is_on(self) -> bool:
        """Whether the limits hold for this table."""
        return self.policy.applies_to(self.table)

    @property
    def switch(self) -> str:
        """The table's own switch: "on", "off", or "default" to follow the cluster."""
        return self.table.throttling or "default"

    @property
    def summary(self) -> str:
        """A line that shows the cluster's mode and the table's switch."""
        mode = "Off" if self.policy.mode == "off" else "DynamoDB's limits"
        return f"Cluster: {mode} · This table: {SWITCHES[self.switch]}"

    def limits(self, index_name: str, way: Direction) -> dict[str, float]:
        """Return the limits of an index, or for "" of the table, as units a second by label.

        While throttling is off, only those that the user has set are returned.
        """
        index = next((each for each in self.table.global_indexes if each.name == index_name), None)
        whole, partition = self.policy.table_limit(self.table, index, way), self.policy.partition_limit(way)
        if not self.is_on:
            return {_LIMIT_NAMES[whole.cause]: whole.rate} if whole.cause in _LIMIT_NAMES else {}
        limits = {_LIMIT_NAMES.get(whole.cause, "Limit"): whole.rate}
        return limits | ({"One partition": partition.rate} if partition.rate < whole.rate else {})


def hot_key_rows(keys: Sequence[HotKey], total: float) -> Iterator[Cells]:
    """Yield a row for each key: its value, partition, rate, and share of `total`."""
    for each in keys:
        # Nodes count only hashes, so `each.key` is None if no item has that hash.
        label = "start of a Scan" if each.scan_start else f"no item ({each.hash[:8]})"
        key = GridCell(key_text(each.key), "value fitted") if each.key else GridCell(label, "muted")
        yield [key, str(each.partition), rate_text(each.per_second), share(each.per_second / (total or 1))]


def capacity_totals(hot: HotKeys) -> dict[str, str]:
    """The units a second of the last finished step."""
    return {
        f"{name} {way} units/s": rate_text(steps[-1][at] if steps else 0)
        for at, way in enumerate(("read", "write"))
        for name, steps in (("Used", hot.consumed), ("Throttled", hot.refused))
    }


def capacity_chart(hot: HotKeys, limits: Mapping[str, float], way: Direction) -> Json:
    """ECharts' options for the "Read" or "Write" units of the last five minutes. They hold no text of users."""
    at = DIRECTIONS.index(way)
    series: list[Json] = [
        {
            "name": name,
            "areaStyle": {"opacity": 0.15},
            # The x axis is in seconds before now, so the newest step is at 0.
            "data": [[number * CAPACITY_STEP_SECONDS, step[at]] for number, step in enumerate(steps, 1 - len(steps))],
        }
        for name, steps in (("Used", hot.consumed), ("Throttled", hot.refused))
    ]
    peak = max((step[at] for step in (*hot.consumed, *hot.refused)), default=0)
    for name, rate in limits.items():
        line = [] if 0 < peak * HEADROOM_MAX < rate else [[seconds, rate] for seconds in (-300, 0)]
        label = f"{name}: {rate:,.0f}{'' if line else ' ↑'}"
        series.append({"name": label, "data": line, "lineStyle": {"type": "dashed", "width": 1.5}})
    return time_chart(series)
