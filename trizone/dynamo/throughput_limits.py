"""The cluster's throttling policy, and the limits that it sets for a table and its global indexes.

The defaults are the quotas in DynamoDB's developer guide. All rates are capacity units a second.
"""

from typing import Literal, NamedTuple

import msgspec

from trizone.dynamo.table import Index, Table
from trizone.dynamo.throttling import Cause, Direction

type Mode = Literal["off", "dynamodb"]


class Limit(NamedTuple):
    """A token bucket's rate, the seconds of unused rate that it keeps, and the cause that it reports."""

    rate: float
    burst_seconds: float
    cause: Cause


class ThrottlingPolicy(msgspec.Struct, frozen=True, omit_defaults=True):
    """The throttling settings of auto-admin, the control plane, under the same names.

    `throttling` is the configured mode. `mode` is the one in force: it starts the same, and an operator may change it.
    """

    mode: Mode = "off"
    throttling: Mode = "off"
    partition_read_units: int = 3_000
    partition_write_units: int = 1_000
    on_demand_read_units: int = 12_000
    on_demand_write_units: int = 4_000
    account_read_units: int = 40_000
    account_write_units: int = 40_000
    burst_seconds: float = 300.0
    initial_burst_seconds: float = 1.0
    control_plane_requests_per_second: int = 2_500

    def applies_to(self, table: Table) -> bool:
        """Whether this base table and its indexes are throttled."""
        # The table's own switch is "on", "off", or empty to follow the cluster. A `deleted_name` marks the remains of a
        # deleted table.
        is_on = table.throttling == "on" if table.throttling else self.mode == "dynamodb"
        return is_on and not table.internal and not table.deleted_name

    def partition_limit(self, direction: Direction) -> Limit:
        """The limit of one partition. Burst capacity never lifts it."""
        rate = self.partition_read_units if direction == "Read" else self.partition_write_units
        return Limit(rate, 1.0, "KeyRangeThroughput")

    def table_limit(self, table: Table, index: Index | None, direction: Direction) -> Limit:
        """The limit that all partitions of a table, or of its global `index`, share."""
        owner, reads = index or table, direction == "Read"
        if table.billing == "PROVISIONED":
            rate = owner.throughput.read if reads else owner.throughput.write
            return Limit(max(rate, 1), self.burst_seconds, "ProvisionedThroughput")
        # Auto-admin raises the warm throughput to twice the previous peak.
        if reads:
            warm, maximum = max(self.on_demand_read_units, owner.warm_read), owner.on_demand_read
        else:
            warm, maximum = max(self.on_demand_write_units, owner.warm_write), owner.on_demand_write
        # `warm` is what the table can take at present, and `maximum` the user's own ceiling, or -1 for none.
        if 0 < maximum <= warm:
            return Limit(maximum, 1.0, "MaxOnDemandThroughput")
        return Limit(warm, 1.0, "KeyRangeThroughput")

    def account_limit(self, table: Table, direction: Direction) -> Limit | None:
        """The quota of an on-demand table with all its indexes. None if their own limits keep them below it."""
        rate = self.account_read_units if direction == "Read" else self.account_write_units
        reachable = sum(self.table_limit(table, index, direction).rate for index in (None, *table.global_indexes))
        return Limit(rate, 1.0, "AccountLimit") if table.billing == "PAY_PER_REQUEST" and reachable > rate else None
