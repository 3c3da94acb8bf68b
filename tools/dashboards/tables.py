"""The dashboards of a table and of a partition with its replicas."""

from tools.dashboards.model import Board, Panel, Query, by_process, by_region, located

_OF_TABLE = '{table=~"$table"}'
_SOURCE = "{{table}} {{index}}"
_ON_DISK = f"trizone_storagenode_table_disk_bytes{_OF_TABLE}"
_STORED = f"trizone_storagenode_table_stored_bytes{_OF_TABLE}"


def _stored(name: str) -> Query:
    """Sum a gauge of replicas over partitions. It has a gap while a partition may have no replica that answers."""
    replicas = f"trizone_storagenode_replica_{name}{_OF_TABLE}"
    leaders = f"{replicas} and trizone_storagenode_replica_leads == 1"
    each = "max by (region, table, index, partition)"
    return Query(
        f"sum by (region, table, index) ({each} {located(leaders)} or {each} {located(replicas)})"
        " unless on (region) max by (region) (min by (region, zone) (node:trizone:up)) == 0",
        "{{region}} " + _SOURCE,
    )


def _table_rate(name: str) -> str:
    return f"sum by (table, index) (rate(trizone_storagenode_table_{name}_total{_OF_TABLE}[$__rate_interval]))"


TABLE = Board(
    "trizone-table",
    "Trizone: a table",
    "What a table is asked, what that costs, and how its indexes follow.",
    (
        (
            "Requests",
            (
                Panel(
                    "Successful requests",
                    "Per second, by operation. Requests that name several tables are not among them.",
                    (
                        Query(
                            "sum by (operation)"
                            f" (rate(trizone_router_table_requests_total{_OF_TABLE}[$__rate_interval]))",
                            "{{operation}}",
                        ),
                    ),
                    unit="reqps",
                ),
                Panel(
                    "Mean latency",
                    "Of successful requests, by operation (SuccessfulRequestLatency).",
                    (
                        Query(
                            "sum by (operation)"
                            f" (rate(trizone_router_table_request_seconds_total{_OF_TABLE}[$__rate_interval]))"
                            " / sum by (operation)"
                            f" (rate(trizone_router_table_requests_total{_OF_TABLE}[$__rate_interval]))",
                            "{{operation}}",
                        ),
                    ),
                    unit="s",
                ),
                Panel(
                    "Failed requests",
                    "Per second, by operation.",
                    (
                        Query(
                            "sum by (operation)"
                            f" (rate(trizone_router_table_request_errors_total{_OF_TABLE}[$__rate_interval]))",
                            "{{operation}}",
                        ),
                    ),
                    unit="reqps",
                ),
            ),
        ),
        (
            "Throttling",
            (
                Panel(
                    "Throttle events",
                    "Per second, by direction, cause and global index (ReadThrottleEvents, WriteThrottleEvents).",
                    (
                        Query(
                            "sum by (direction, cause, index)"
                            f" (rate(trizone_storagenode_table_throttle_events_total{_OF_TABLE}[$__rate_interval])"
                            f" or rate(trizone_router_injected_throttle_events_total{_OF_TABLE}[$__rate_interval]))"
                            " or on () vector(0)",
                            "throttled {{direction}} {{cause}} {{index}}",
                        ),
                    ),
                ),
                Panel(
                    "Throttled requests",
                    "Per second, by operation (ThrottledRequests).",
                    (
                        Query(
                            "sum by (operation)"
                            f" (rate(trizone_router_table_throttled_requests_total{_OF_TABLE}[$__rate_interval]))",
                            "{{operation}}",
                        ),
                    ),
                    unit="reqps",
                ),
                Panel(
                    "Hottest key's share",
                    "Of each partition's load. The command trizone table hot names the keys.",
                    (
                        by_region(
                            f"trizone_autoadmin_partition_hottest_key_ratio{_OF_TABLE}",
                            "{{table}} {{index}} {{partition}}",
                        ),
                    ),
                    unit="percentunit",
                ),
            ),
        ),
        (
            "Capacity",
            (
                Panel(
                    "Consumed read capacity units",
                    "Per second; those of global indexes by their names.",
                    (Query(_table_rate("consumed_read_capacity_units"), _SOURCE),),
                ),
                Panel(
                    "Consumed write capacity units",
                    "Per second; local indexes are part of the table's.",
                    (Query(_table_rate("consumed_write_capacity_units"), _SOURCE),),
                ),
                Panel(
                    "Items that Query and Scan returned",
                    "Per second (ReturnedItemCount).",
                    (Query(_table_rate("returned_items"), _SOURCE),),
                ),
                Panel(
                    "Failed conditions",
                    "Per second (ConditionalCheckFailedRequests).",
                    (Query(_table_rate("conditional_check_failed"), _SOURCE),),
                ),
                Panel(
                    "Transaction conflicts",
                    "Writes per second that met an item held by a transaction (TransactionConflict).",
                    (
                        Query(_table_rate("transaction_conflicts"), _SOURCE),
                        Query(
                            f"sum(rate(trizone_router_injected_conflicts_total{_OF_TABLE}[$__rate_interval]))"
                            " or on () vector(0)",
                            "injected",
                        ),
                    ),
                ),
                Panel(
                    "Expired items",
                    "Deleted per second by time to live (TimeToLiveDeletedItemCount).",
                    (Query(_table_rate("items_expired"), _SOURCE),),
                ),
            ),
        ),
        (
            "Data and indexes",
            (
                Panel(
                    "Items",
                    "Of the table and of each global index. Without a leader, another replica counts.",
                    (_stored("items"),),
                ),
                Panel("Size", "DynamoDB's bytes of the items.", (_stored("size_bytes"),), unit="bytes"),
                Panel(
                    "Index lag",
                    "Age of the oldest write that an index does not show.",
                    (Query(f"max by (table, index) (trizone_storagenode_index_lag_seconds{_OF_TABLE})", _SOURCE),),
                    unit="s",
                ),
                Panel(
                    "Rows on their way to an index",
                    "Rises while an index is created, or while it cannot follow.",
                    (Query(f"sum by (table, index) (trizone_storagenode_index_rows_waiting{_OF_TABLE})", _SOURCE),),
                ),
            ),
        ),
        (
            "Disk",
            (
                Panel(
                    "Bytes on disk by kind",
                    "Over all nodes, with indexes. Each node divides only its largest tables.",
                    (Query(f"sum by (region, kind) {located(_ON_DISK)}", "{{region}} {{kind}}"),),
                    unit="bytes",
                ),
                Panel(
                    "Bytes on disk by node",
                    "Stores, with indexes and without the log.",
                    (by_process(f"sum by (instance) ({_STORED})"),),
                    unit="bytes",
                ),
                Panel(
                    "Fastest growth on disk",
                    "Of the same bytes over all nodes, for the five fastest of the chosen tables.",
                    (
                        Query(
                            f"topk(5, sum by (region, table) {located(f'deriv({_STORED}[15m])')})",
                            "{{region}} {{table}}",
                        ),
                    ),
                    unit="Bps",
                    may_be_negative=True,
                ),
            ),
        ),
    ),
    {"table": 'label_values({__name__=~"trizone_storagenode_(replica_leads|table_stored_bytes)"}, table)'},
)

_OF_PARTITION = '{table=~"$table",partition=~"$partition"}'
_LOG_ENDS = located(f"trizone_storagenode_replica_last_position{_OF_PARTITION}")

PARTITION = Board(
    "trizone-partition",
    "Trizone: a partition and its replicas",
    "Who leads, how far each replica is, and what waits.",
    (
        (
            "Replicas",
            (
                Panel(
                    "Leader",
                    "1 where the replica leads.",
                    (by_process(f"trizone_storagenode_replica_leads{_OF_PARTITION}", "{{partition}}"),),
                ),
                Panel(
                    "Epoch",
                    "Rises by one with each leader.",
                    (by_process(f"trizone_storagenode_replica_epoch{_OF_PARTITION}", "{{partition}}"),),
                ),
                Panel(
                    "Behind the longest log",
                    "Positions that a replica's log lacks (replication lag).",
                    (
                        Query(
                            f"max by (region, partition) {_LOG_ENDS}"
                            f" - on (region, partition) group_right () {_LOG_ENDS}",
                            "{{region}} {{name}} {{partition}}",
                        ),
                    ),
                ),
                Panel(
                    "Logged and not applied",
                    "Positions (apply lag).",
                    (
                        by_process(
                            f"trizone_storagenode_replica_last_position{_OF_PARTITION}"
                            f" - trizone_storagenode_replica_applied_position{_OF_PARTITION}",
                            "{{partition}}",
                        ),
                    ),
                ),
                Panel(
                    "Log kept",
                    "Positions between the beginning of the log and its end.",
                    (
                        by_process(
                            f"trizone_storagenode_replica_last_position{_OF_PARTITION}"
                            f" - trizone_storagenode_replica_first_position{_OF_PARTITION} + 1",
                            "{{partition}}",
                        ),
                    ),
                ),
                Panel(
                    "Writes",
                    "Positions of the log per second, on the leader.",
                    (
                        by_process(
                            f"rate(trizone_storagenode_replica_last_position{_OF_PARTITION}[$__rate_interval])"
                            " and trizone_storagenode_replica_leads == 1",
                            "{{partition}}",
                        ),
                    ),
                    unit="wps",
                ),
                Panel(
                    "Writes under way",
                    "Proposed and not committed.",
                    (by_process(f"trizone_storagenode_replica_writes_waiting{_OF_PARTITION}", "{{partition}}"),),
                ),
                Panel(
                    "Items",
                    "In each replica; equal once all have applied the same.",
                    (by_process(f"trizone_storagenode_replica_items{_OF_PARTITION}", "{{partition}}"),),
                ),
                Panel(
                    "Waits for a snapshot",
                    "1 while the replica is being rebuilt.",
                    (by_process(f"trizone_storagenode_replica_without_state{_OF_PARTITION}", "{{partition}}"),),
                ),
            ),
        ),
    ),
    {
        "table": "label_values(trizone_storagenode_replica_leads, table)",
        "partition": 'label_values(trizone_storagenode_replica_leads{table=~"$table"}, partition)',
    },
)
