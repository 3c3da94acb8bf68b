"""The content of a table's pages, from the responses that describe it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from trizone.cluster.monitoring.hot_keys import CAPACITY_STEP_SECONDS, HotKey, HotKeys
from trizone.console.model.actions import Json, TableDefinition
from trizone.console.model.cells import (
    UNKNOWN,
    Cells,
    GridCell,
    badge,
    count_text,
    rate_text,
    share,
    size_text,
    table_link,
    time_text,
)
from trizone.console.model.forms import VIEWS
from trizone.console.model.values import TYPES, key_text

_CREATE_MEMBERS: Final = (
    *("TableName", "BillingMode", "KeySchema", "AttributeDefinitions", "IndexName", "Projection"),
    *("OnDemandThroughput", "StreamSpecification", "TableClass", "Tags"),
)
_INDEXES: Final = {"GlobalSecondaryIndexes": "global", "LocalSecondaryIndexes": "local"}
_CHART_TEXT: Final = "#7d869c"
"""Readable on both themes."""


def create_request(described: Json) -> Json:
    """A table's or an index's schema without the members that only descriptions have. SDKs reject those."""
    request: Json = {name: described[name] for name in _CREATE_MEMBERS if name in described}
    if units := described.get("ProvisionedThroughput"):
        request["ProvisionedThroughput"] = {name: units[name] for name in ("ReadCapacityUnits", "WriteCapacityUnits")}
    return request | {name: list(map(create_request, described[name])) for name in _INDEXES if name in described}


def with_regions(table: TableDefinition, described: Json) -> TableDefinition:
    """The definition with the replicas and witnesses that the description shows, except those that go or failed."""
    others, witnesses = (
        tuple(each["RegionName"] for each in described.get(member, ()) if each[status] in ("CREATING", "ACTIVE"))
        for member, status in (("Replicas", "ReplicaStatus"), ("GlobalTableWitnesses", "WitnessStatus"))
    )
    if not others:
        return table
    replicas, is_strong = (
        (described["TableArn"].split(":")[3], *others),
        described.get("MultiRegionConsistency") == "STRONG",
    )
    return replace(table, replicas=replicas, is_strong=is_strong, witnesses=witnesses)


def key_label(types: Mapping[str, str]) -> str:
    """Such as "PK (String), SK (Number)"."""
    return ", ".join(f"{name} ({TYPES[kind]})" for name, kind in types.items()) or UNKNOWN


@dataclass(frozen=True)
class TableDetails:
    """`described` is the TableDescription. `ttl`, `recovery` and `journal` are empty if they cannot be read."""

    definition: TableDefinition
    described: Json
    ttl: Json
    recovery: Json
    journal: str = ""

    @property
    def summary(self) -> str:
        """The line beside the table's name."""
        count = self.described["ItemCount"]
        return f"{count_text(count)} item{'' if count == 1 else 's'} · {size_text(self.described['TableSizeBytes'])}"

    @property
    def stream_arn(self) -> str:
        """Empty while the stream is off."""
        return self.described.get("LatestStreamArn", "") if "StreamSpecification" in self.definition.request else ""

    def facts(self) -> dict[str, str]:
        """The schema and the settings."""
        table, request = self.definition, self.definition.request
        return {
            "Partition key": key_label(table.key(role="HASH")),
            "Sort key": key_label(table.key(role="RANGE")),
            "Capacity": _capacity_label(request),
            "Time to live": table.ttl_attribute or ("Off" if self.ttl else UNKNOWN),
            "Stream": VIEWS.get(request.get("StreamSpecification", {}).get("StreamViewType"), "Off"),
            "Deletion protection": "On" if request.get("DeletionProtectionEnabled") else "Off",
            "Replicas": ", ".join(each["RegionName"] for each in self.described.get("Replicas", ())) or UNKNOWN,
            **self._consistency_facts(),
            "Tags": ", ".join(f"{tag['Key']}={tag['Value']}" for tag in request.get("Tags", ())) or UNKNOWN,
            "Created": time_text(self.described["CreationDateTime"]),
            "ARN": self.described["TableArn"],
        }

    def _consistency_facts(self) -> dict[str, str]:
        table = self.definition
        facts = {"Consistency across regions": "Strong" if table.is_strong else "Eventual"} if table.replicas else {}
        facts |= {"Journal": self.journal} if self.journal else {}
        return facts | ({"Witness": ", ".join(table.witnesses)} if table.witnesses else {})

    def recovery_facts(self) -> dict[str, str]:
        """The state of point-in-time recovery."""
        return {
            "Recovery": "On" if self.definition.recovery else "Off" if self.recovery else UNKNOWN,
            "Earliest time": time_text(self.recovery.get("EarliestRestorableDateTime")),
            "Latest time": time_text(self.recovery.get("LatestRestorableDateTime")),
        }

    def index_rows(self) -> Iterator[Cells]:
        """Name, kind, state, key, projection, items, size, and a button whose action is the name."""
        for member, kind in _INDEXES.items():
            for index in self.described.get(member, ()):
                name, projection = index["IndexName"], index["Projection"]
                yield [
                    *(name, kind, badge(index.get("IndexStatus", "active")), key_label(self.definition.key(name))),
                    ", ".join(projection.get("NonKeyAttributes", ())) or projection["ProjectionType"],
                    *(count_text(index.get("ItemCount")), size_text(index.get("IndexSizeBytes"))),
                    GridCell("Delete", action=name) if kind == "global" else "",
                ]


def _capacity_label(request: Json) -> str:
    units = request.get("ProvisionedThroughput")
    return f"{units['ReadCapacityUnits']:,} read, {units['WriteCapacityUnits']:,} write units" if units else "On demand"


def backup_row(backup: Json) -> Cells:
    """Name, table, state, time, size, and buttons whose actions are their label and the ARN."""
    return [
        *(backup["BackupName"], table_link(backup["TableName"]), badge(backup["BackupStatus"])),
        *(time_text(backup["BackupCreationDateTime"]), size_text(backup.get("BackupSizeBytes"))),
        *(GridCell(label, action=f"{label} {backup['BackupArn']}") for label in ("Restore", "Delete")),
    ]


def hot_key_rows(keys: Sequence[HotKey], total: float) -> Iterator[Cells]:
    """Key, partition, rate, and share of `total`."""
    for each in keys:
        label = "start of a Scan" if each.scan_start else f"no item ({each.hash[:8]})"
        key = GridCell(key_text(each.key), "value") if each.key else GridCell(label, "muted")
        yield [key, str(each.partition), rate_text(each.per_second), share(each.per_second / (total or 1))]


def capacity_totals(hot: HotKeys) -> dict[str, str]:
    """The units a second of the last finished step."""
    return {
        f"{name} {way} units/s": rate_text(steps[-1][at] if steps else 0)
        for at, way in enumerate(("read", "write"))
        for name, steps in (("Used", hot.consumed), ("Throttled", hot.refused))
    }


def capacity_chart(hot: HotKeys, table: TableDefinition, way: str) -> Json:
    """ECharts' options for the "Read" or "Write" units of the last five minutes. They hold no text of users."""
    at = ("Read", "Write").index(way)
    series: list[Json] = [
        {
            "name": name,
            "areaStyle": {"opacity": 0.15},
            "data": [[number * CAPACITY_STEP_SECONDS, step[at]] for number, step in enumerate(steps, 1 - len(steps))],
        }
        for name, steps in (("Used", hot.consumed), ("Throttled", hot.refused))
    ]
    if units := table.indexes.get(hot.index, table.request).get("ProvisionedThroughput"):
        line = [[seconds, units[f"{way}CapacityUnits"]] for seconds in (-300, 0)]
        series.append({"name": "Provisioned", "data": line, "lineStyle": {"type": "dashed", "width": 1}})
    axis = {"axisLabel": {"color": _CHART_TEXT}, "splitLine": {"lineStyle": {"color": "#8882"}}}
    axis_lines = {"axisLine": {"show": False, "onZero": False}, "axisTick": {"show": False}}
    seconds = {"min": -300, "max": 0, "interval": 60, "axisLabel": {"color": _CHART_TEXT, "formatter": "{value} s"}}
    return {
        "animation": False,
        "color": ["#6366f1", "#ef4444", _CHART_TEXT],
        "grid": {"left": 56, "right": 24, "top": 36, "bottom": 32},
        "legend": {"top": 0, "icon": "circle", "textStyle": {"color": _CHART_TEXT}},
        "tooltip": {"trigger": "axis"},
        "xAxis": {"type": "value", **axis, **axis_lines, **seconds},
        "yAxis": {"type": "value", **axis, **axis_lines},
        "series": [each | {"type": "line", "showSymbol": False} for each in series],
    }
