"""The dashboard of a storage node."""

from tools.dashboards.model import GREEN, RED, Board, Panel, Query, Stat, by_process, located

_CHOSEN = '{job="storagenode",region=~"$region",name=~"$node"}'


def _by_node(expression: str, detail: str = "") -> Query:
    return by_process(expression, detail, _CHOSEN)


def _node(name: str) -> str:
    return f"trizone_storagenode_{name}"


def _node_rate(name: str) -> str:
    return f"rate(trizone_storagenode_{name}_total[$__rate_interval])"


NODE = Board(
    "trizone-node",
    "Trizone: a storage node",
    "Its log, stores, checkpoints and scrub.",
    (
        (
            "Log",
            (
                Panel(
                    "Time of a flush",
                    "Writing and syncing one batch; every acknowledged write waits for two of them.",
                    tuple(
                        _by_node(
                            f"histogram_quantile({quantile}, sum by (le, instance)"
                            f" (rate(trizone_storagenode_flush_seconds_bucket[$__rate_interval])))",
                            f"p{quantile * 100:g}",
                        )
                        for quantile in (0.5, 0.99)
                    ),
                    unit="s",
                ),
                Panel(
                    "Age of the running flush",
                    "A flush that never ends is in no percentile. After 10 s the disk counts as hung.",
                    (_by_node(_node("flush_age_seconds")),),
                    unit="s",
                ),
                Panel(
                    "Round trip to the nearest peer",
                    "Of a heartbeat. It is 0 while the node leads nothing and no node seems slow.",
                    (_by_node(_node("peer_round_trip_seconds")),),
                    unit="s",
                ),
                Panel(
                    "Impaired",
                    "1 while others take the node's work. The overview and trizone status give the reason.",
                    (_by_node(f"sum without (reason) ({_node('impaired')})"),),
                ),
                Panel("Flushes", "Per second.", (_by_node(_node_rate("flushes")),), unit="ops"),
                Panel(
                    "Size of a batch",
                    "Mean bytes of a flush: grows with load, as what arrives meanwhile shares the next one.",
                    (_by_node(f"{_node_rate('flushed_bytes')} / {_node_rate('flushes')}"),),
                    unit="bytes",
                ),
                Panel(
                    "Log on the disk",
                    "Against its bound; checkpoints let it shrink.",
                    (
                        _by_node(_node("log_size_bytes")),
                        _by_node(_node("log_size_bytes_max"), "bound"),
                    ),
                    unit="bytes",
                ),
                Panel(
                    "Log since the last checkpoint",
                    "Of the replica that has most of it: what would be read again after a crash.",
                    (_by_node(_node("log_since_snapshot_bytes_max")),),
                    unit="bytes",
                ),
                Panel(
                    "Waiting for a flush",
                    "Bytes.",
                    (_by_node(_node("log_pending_bytes")),),
                    unit="bytes",
                ),
            ),
        ),
        (
            "Data that is not in memory",
            (
                Panel(
                    "Wait for pages",
                    "The mean, of those that had to wait, or 0. Well above the disk's latency, its IOPS are used up.",
                    (
                        _by_node(
                            f"{_node_rate('page_wait_seconds')} / clamp_min({_node_rate('page_waits')}, 1e-9)",
                            "{{purpose}}",
                        ),
                    ),
                    unit="s",
                ),
                Panel(
                    "Reads of pages",
                    "Per second. Threads read for the event loop, whose own page faults delay every table.",
                    (_by_node(_node_rate("page_reads"), "fetched"), _by_node(_node_rate("loop_page_faults"), "faults")),
                    unit="ops",
                ),
                Panel(
                    "Short of memory or CPU",
                    "1 while this resource limits the node. trizone status gives the measurement.",
                    (_by_node(_node("short_of"), "{{resource}}"),),
                ),
            ),
        ),
        (
            "Stores",
            (
                Panel(
                    "Stores on the disk",
                    "Files, and what of them holds rows; a file over twice that is replaced by its compact copy.",
                    (
                        _by_node(_node("store_file_bytes"), "files"),
                        _by_node(_node("store_live_bytes"), "rows"),
                    ),
                    unit="bytes",
                ),
                Panel(
                    "Disk use",
                    "The bytes of the node's folder, by kind.",
                    (_by_node(f"{_node('disk_used_bytes')} > 0", "{{kind}}"),),
                    unit="bytes",
                ),
                Panel("Disk free", "", (_by_node(_node("disk_free_bytes")),), unit="bytes"),
                Panel(
                    "Growing writes refused",
                    "1 while the disk or the log is short of space.",
                    (_by_node(_node("disk_short_of_space")),),
                ),
            ),
        ),
        (
            "Checkpoints and scrub",
            (
                Panel(
                    "Checkpoints and snapshots",
                    "Checkpoints taken, and peers' snapshots installed, per second.",
                    (
                        _by_node(_node_rate("snapshots_taken"), "taken"),
                        _by_node(_node_rate("snapshots_installed"), "installed"),
                    ),
                    unit="ops",
                ),
                Panel(
                    "Snapshot traffic",
                    "Bytes per second to followers that are being rebuilt.",
                    (
                        _by_node(_node_rate("snapshot_sent_bytes"), "sent"),
                        _by_node(_node_rate("snapshot_received_bytes"), "received"),
                    ),
                    unit="Bps",
                ),
                Panel(
                    "Rows scrubbed",
                    "Per second.",
                    (_by_node(_node_rate("scrub_rows_checked")),),
                ),
                Panel(
                    "Oldest scrub",
                    "The longest time since a replica was checked for damage.",
                    (_by_node(_node("scrub_oldest_age_seconds")),),
                    unit="s",
                ),
                Stat(
                    "Mismatches found by the scrub",
                    "Ever, by kind. Each is repaired from another replica and should be looked into.",
                    (Query(f"sum by (kind) {located(_node('scrub_mismatches_total'), _CHOSEN)}", "{{kind}}"),),
                    colors={0: GREEN, 1: RED},
                ),
                Panel("Requests", "From routers, per second.", (_by_node(_node_rate("requests")),)),
                Panel(
                    "Longest event loop delay",
                    "Between two scrapes.",
                    (_by_node("trizone_loop_delay_seconds_max"),),
                    unit="s",
                ),
            ),
        ),
    ),
    {
        "region": "label_values(trizone_storagenode_info, region)",
        "node": 'label_values(trizone_storagenode_info{region=~"$region"}, name)',
    },
)
