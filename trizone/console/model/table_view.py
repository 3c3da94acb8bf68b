"""The content of a table's pages, from the responses that describe it.

In a row, a cell with an `action` is a button, and the page receives that string when it is clicked.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from trizone.console.model.actions import Json
from trizone.console.model.cells import (
    UNKNOWN,
    Cells,
    GridCell,
    badge,
    count_text,
    size_or_unknown,
    time_text,
)
from trizone.console.model.forms import DISTANCES, VIEWS
from trizone.console.model.values import TYPES
from trizone.dynamo.definition.spec import TableSpec
from trizone.toolkit.terminal.text import counted

_INDEXES: Final = {"GlobalSecondaryIndexes": "global", "LocalSecondaryIndexes": "local", "VectorIndexes": "vector"}
_LEAVING: Final = ("DELETING", "CREATION_FAILED")


def with_regions(table: TableSpec, described: Json) -> TableSpec:
    """Return the table with the description's replicas and witnesses, except those that are leaving or failed."""
    others, witnesses = (
        tuple(each["RegionName"] for each in described.get(member, ()) if each[status] not in _LEAVING)
        for member, status in (("Replicas", "ReplicaStatus"), ("GlobalTableWitnesses", "WitnessStatus"))
    )
    if not others:
        return table
    # The description lists only the other regions. This one, from the ARN, goes first.
    replicas, is_strong = (
        (described["TableArn"].split(":")[3], *others),
        described.get("MultiRegionConsistency") == "STRONG",
    )
    return replace(table, replicas=replicas, is_strong=is_strong, witnesses=witnesses)


def key_label(types: Mapping[str, str]) -> str:
    """Return a label such as "PK (String), SK (Number)"."""
    return ", ".join(f"{name} ({TYPES[kind]})" for name, kind in types.items()) or UNKNOWN


def vector_label(table: TableSpec, name: str) -> str:
    """Return a label such as "embedding (768 dimensions, cosine); by shop (String); filters: year (Number)"."""
    space = table.vector_spaces[name]
    measure = f"{counted(space.dimensions, 'dimension')}, {DISTANCES[space.distance].lower()}"
    roles = {"by": table.search_schema(name, "HASH"), "filters:": table.search_schema(name, "INLINE_FILTER")}
    parts = (f"{word} {key_label(types)}" for word, types in roles.items() if types)
    return "; ".join((f"{space.attribute} ({measure})", *parts))


@dataclass(frozen=True)
class TableDetails:
    """What the console has read about a table.

    `described` comes from DescribeTable, `ttl` from DescribeTimeToLive, and `recovery` from DescribeContinuousBackups.
    `journal` describes the health of the log that a strongly consistent global table shares across regions. The last
    three are empty if they cannot be read.
    """

    definition: TableSpec
    described: Json
    ttl: Json
    recovery: Json
    journal: str = ""

    @property
    def summary(self) -> str:
        """The line beside the table's name."""
        count = self.described["ItemCount"]
        return (
            f"{count_text(count)} item{'' if count == 1 else 's'} · {size_or_unknown(self.described['TableSizeBytes'])}"
        )

    @property
    def stream_arn(self) -> str:
        """Empty while the stream is off."""
        return self.described.get("LatestStreamArn", "") if self.definition.stream_view else ""

    @property
    def region(self) -> str:
        """The region in which the table was described."""
        return str(self.described["TableArn"].split(":")[3])

    def facts(self) -> dict[str, str]:
        """The schema and the settings."""
        table, units = self.definition, self.definition.throughput
        return {
            "Partition key": key_label(table.key(role="HASH")),
            "Sort key": key_label(table.key(role="RANGE")),
            "Capacity": f"{units.read:,} read, {units.write:,} write units" if units.read else "On demand",
            "Time to live": table.ttl_attribute or ("Off" if self.ttl else UNKNOWN),
            "Stream": VIEWS[table.stream_view] if table.stream_view else "Off",
            "Deletion protection": "On" if table.deletion_protection else "Off",
            "Recovery": self.recovery_facts()["Recovery"],
            **self._consistency_facts(),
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

    def replica_rows(self) -> Iterator[Cells]:
        """Region, role, state, its reason, and a button whose action is the region."""
        for member, role in (("Replicas", "Replica"), ("GlobalTableWitnesses", "Witness")):
            for each in self.described.get(member, ()):
                region, reason = each["RegionName"], each.get("ReplicaStatusDescription", "")
                state = badge(each[f"{role}Status"])
                yield [
                    region,
                    role.lower(),
                    state,
                    GridCell(reason, "wrapped short"),
                    GridCell("Remove", action=region),
                ]

    def tag_rows(self) -> Iterator[Cells]:
        """Key, value, and a button whose action is the key."""
        for key, value in self.definition.tags.items():
            yield [GridCell(key, "wrapped short"), GridCell(value, "wrapped short"), GridCell("Remove", action=key)]

    def index_rows(self) -> Iterator[Cells]:
        """Name, kind, state, key, projection, items, size, and a button whose action is the name."""
        for member, kind in _INDEXES.items():
            for index in self.described.get(member, ()):
                name, projection = index["IndexName"], index["Projection"]
                key = vector_label(self.definition, name) if kind == "vector" else key_label(self.definition.key(name))
                projected = ", ".join(projection.get("NonKeyAttributes", ())) or projection["ProjectionType"]
                yield [
                    name,
                    kind,
                    badge(index.get("IndexStatus", "active")),
                    GridCell(key, "wrapped short"),
                    GridCell(projected, "wrapped short"),
                    count_text(index.get("ItemCount")),
                    size_or_unknown(index.get("IndexSizeBytes")),
                    GridCell("Delete", action=name) if kind != "local" else "",
                ]
