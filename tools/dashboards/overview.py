"""The whole cluster at a glance."""

from tools.dashboards.health import AVAILABILITY, FAILED, HEALING, SERVED, after_first_scrapes
from tools.dashboards.model import Board, Panel, Query, by_process, by_region, located

_ZONE = "{{region}} {{zone}}"


def _rate(labels: str, counter: str) -> str:
    return f"sum by ({labels}) {located(f'rate({counter}[$__rate_interval])')}"


def _answers(labels: str, selector: str = "") -> str:
    """The rate of the kinds of answers that have occurred. Routers export a zero for every operation's errors."""
    counter = f"trizone_router_requests_total{selector}"
    occurred = f"sum by ({labels}) {located(counter)} > 0"
    return f"{_rate(labels, counter)} and {occurred} or on (region) 0 * region:trizone:info"


OVERVIEW = Board(
    "trizone-overview",
    "Trizone: cluster overview",
    "Whether clients are served, what is down, and what is healing.",
    (
        ("Are clients served?", SERVED),
        ("What is down?", FAILED),
        ("What is healing?", HEALING),
        (
            "What clients see",
            (
                Panel(
                    "Requests",
                    "Answers per second, by operation.",
                    (Query(_answers("region, operation"), "{{region}} {{operation}}"),),
                    unit="reqps",
                ),
                Panel(
                    "Latency",
                    "From a request's last byte to its answer, over a region's routers.",
                    tuple(
                        Query(
                            f"histogram_quantile({quantile},"
                            f" {_rate('region, le', 'trizone_router_request_seconds_bucket')})",
                            "{{region}} " + f"p{quantile * 100:g}",
                        )
                        for quantile in (0.5, 0.99, 0.999)
                    ),
                    unit="s",
                ),
                Panel(
                    "Answers that are errors",
                    "By type; 4xx are the clients' own (UserErrors), 5xx ours (SystemErrors).",
                    (Query(_answers("region, status, error", '{status!="200"}'), "{{region}} {{status}} {{error}}"),),
                    unit="reqps",
                ),
                Panel(
                    "Availability over time",
                    "A leader that moves can cause a dip of one scrape, although its pause was shorter.",
                    (Query(after_first_scrapes(AVAILABILITY), "{{region}}"),),
                    unit="percentunit",
                ),
                Panel(
                    "Calls that wait for storage nodes",
                    "They rise as soon as partitions stop. Clients only get their errors 25 s later.",
                    (
                        by_process("trizone_router_calls_outstanding"),
                        by_process("trizone_router_calls_retrying", "retrying"),
                    ),
                ),
                Panel(
                    "Consumed capacity",
                    "Units per second over all tables, as DynamoDB would count them.",
                    (
                        Query(
                            "sum(rate(trizone_storagenode_table_consumed_read_capacity_units_total[$__rate_interval]))",
                            "read",
                        ),
                        Query(
                            "sum(rate(trizone_storagenode_table_consumed_write_capacity_units_total[$__rate_interval]))",
                            "write",
                        ),
                    ),
                ),
            ),
        ),
        (
            "Failures and repairs",
            (
                Panel("Nodes up over time", "By zone.", (Query("sum by (region, zone) (node:trizone:up)", _ZONE),)),
                Panel(
                    "Leaders that serve",
                    "By zone. Where they sit is auto-admin's choice.",
                    (Query("zone:trizone_leaders_serving:sum", _ZONE),),
                ),
                Panel(
                    "Leader changes",
                    "Each is a pause of the partition; none is wanted while nothing is stopped or broken.",
                    (Query(_rate("region, zone", "trizone_storagenode_elections_won_total"), _ZONE),),
                    unit="ops",
                ),
                Panel(
                    "Partitions in repair",
                    "There is a gap while auto-admin has no leader.",
                    (
                        by_region("trizone_autoadmin_partitions_degraded", "degraded"),
                        by_region("trizone_autoadmin_partitions_changing", "getting a new replica"),
                    ),
                ),
                Panel(
                    "Snapshots installed",
                    "Replicas that each node has rebuilt from a snapshot since it started.",
                    (by_process("trizone_storagenode_snapshots_installed_total"),),
                ),
                Panel(
                    "Archive lag",
                    "The age of the oldest change that the archive may lack. It is empty without an archive.",
                    (by_region("trizone_autoadmin_archive_lag_seconds"),),
                    unit="s",
                ),
            ),
        ),
        (
            "Overload",
            (
                Panel(
                    "Requests that wait for their turn",
                    "In a router alone: add routers. On a node: split partitions or add nodes.",
                    (
                        by_process("trizone_router_requests_waiting"),
                        by_process("trizone_storagenode_requests_waiting"),
                    ),
                    width=6,
                ),
                Panel(
                    "Requests that are shed",
                    "Refused by routers, or dropped by nodes because nobody waited for them any more.",
                    (
                        Query(
                            "sum by (reason) (rate(trizone_router_overload_refusals_total[$__rate_interval]))",
                            "refused: {{reason}}",
                        ),
                        Query("sum(rate(trizone_storagenode_requests_dropped_total[$__rate_interval]))", "dropped"),
                    ),
                    unit="reqps",
                    width=6,
                ),
                Panel(
                    "Memory of queues",
                    "Requests that wait, and replies that clients have not read.",
                    (
                        by_process("trizone_router_waiting_bytes", "requests"),
                        by_process("trizone_router_unsent_reply_bytes", "replies"),
                        by_process("trizone_storagenode_waiting_bytes", "requests"),
                    ),
                    unit="bytes",
                    width=6,
                ),
                Panel(
                    "Connections of clients",
                    "Open ones, by router.",
                    (by_process("trizone_router_connections"),),
                    width=6,
                ),
            ),
        ),
        (
            "Triggers",
            (
                Panel(
                    "Trigger lag",
                    "The age of the oldest change that waits for a function or for Kinesis.",
                    (Query("max by (table, target) (trizone_router_trigger_lag_seconds)", "{{table}} to {{target}}"),),
                    unit="s",
                    width=12,
                ),
                Panel(
                    "Trigger deliveries",
                    "Each second. Dropped records are not tried again.",
                    tuple(
                        Query(
                            f"sum(rate(trizone_router_trigger_{name}_total[$__rate_interval]))", name.replace("_", " ")
                        )
                        for name in ("records_handled", "records_dropped", "failed_calls")
                    ),
                    width=12,
                ),
            ),
        ),
        (
            "Processes",
            (
                Panel(
                    "CPU",
                    "Cores used.",
                    (by_process("rate(process_cpu_seconds_total[$__rate_interval])"),),
                ),
                Panel(
                    "Memory",
                    "Resident.",
                    (by_process("process_resident_memory_bytes"),),
                    unit="bytes",
                ),
                Panel(
                    "Event loop delay",
                    "How late a timer rang, on average: what every request waits for besides its own work.",
                    (
                        by_process(
                            "rate(trizone_loop_delay_seconds_total[$__rate_interval])"
                            " / rate(trizone_loop_delay_timers_total[$__rate_interval])"
                        ),
                    ),
                    unit="s",
                ),
            ),
        ),
    ),
)
