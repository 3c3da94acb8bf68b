"""The dashboards for regions and auto-admin."""

from tools.dashboards.model import Board, Panel, Query, by_process, by_region

_LINK = "{{table}} to {{receiving_region}}"
_JOURNAL = "{{table}} in {{region}}"

REGIONS = Board(
    "trizone-regions",
    "Trizone: global tables",
    "What each region has yet to get, and the journals of strong tables.",
    (
        (
            "Links",
            (
                Panel(
                    "Lag",
                    "Age of the oldest change that a region may not have (ReplicationLatency).",
                    (Query("max by (table, receiving_region) (trizone_region_lag_seconds)", _LINK),),
                    unit="s",
                ),
                Panel(
                    "Pending changes",
                    "",
                    (Query("sum by (table, receiving_region) (trizone_region_pending_changes)", _LINK),),
                ),
                Panel(
                    "Changes sent",
                    "Per second.",
                    (
                        Query(
                            "sum by (table, receiving_region)"
                            " (rate(trizone_region_changes_sent_total[$__rate_interval]))",
                            _LINK,
                        ),
                    ),
                ),
                Panel(
                    "Conflicts",
                    "Changes per second that lost against a later write.",
                    (
                        Query(
                            "sum by (table, receiving_region) (rate(trizone_region_conflicts_total[$__rate_interval]))",
                            _LINK,
                        ),
                    ),
                ),
                Panel(
                    "Links in trouble",
                    "1 while a link is broken, refilling, held or dissolved, or parked because the clocks differ.",
                    (
                        Query("max by (table, receiving_region) (trizone_region_parked)", _LINK + " parked"),
                        Query(
                            "max by (table, receiving_region, state) (trizone_region_link_state)", _LINK + " {{state}}"
                        ),
                    ),
                ),
                Panel(
                    "Regions that do not answer",
                    "",
                    (
                        Query(
                            "sum by (receiving_region) (trizone_region_unreachable) or on () vector(0)",
                            "unreachable {{receiving_region}}",
                        ),
                    ),
                ),
            ),
        ),
        (
            "Strong tables",
            (
                Panel(
                    "Has a leader",
                    "0 while a region serves no writes or consistent reads.",
                    (Query("max by (region, table) (trizone_journal_has_leader)", _JOURNAL),),
                ),
                Panel(
                    "Trouble",
                    "1 while a region does not vote, apply or take writes.",
                    (Query("max by (region, table) (trizone_journal_trouble)", _JOURNAL),),
                ),
                Panel(
                    "Silent regions",
                    "As the leader sees them.",
                    (Query("max by (region, table) (trizone_journal_silent_regions)", _JOURNAL),),
                ),
                Panel(
                    "Kept entries",
                    "They grow while a region does not apply them.",
                    (Query("max by (region, table) (trizone_journal_kept_entries)", _JOURNAL),),
                ),
                Panel(
                    "Unapplied entries",
                    "Committed, and not in the table yet.",
                    (Query("max by (region, table) (trizone_journal_unapplied_entries)", _JOURNAL),),
                ),
                Panel(
                    "Writes",
                    "Per second, by the region that received them.",
                    (Query("sum by (region, table) (rate(trizone_journal_writes_total[$__rate_interval]))", _JOURNAL),),
                ),
                Panel(
                    "Write conflicts",
                    "Per second (ReplicatedWriteConflictException).",
                    (
                        Query(
                            "sum by (region, table) (rate(trizone_journal_conflicts_total[$__rate_interval]))", _JOURNAL
                        ),
                    ),
                ),
            ),
        ),
        (
            "Cost",
            (
                Panel(
                    "Replicated write units",
                    "Per second, over all replicas that are scraped.",
                    (
                        Query(
                            "sum by (table)"
                            " (rate(trizone_storagenode_table_replicated_write_units_total[$__rate_interval])) > 0",
                            "{{table}}",
                        ),
                    ),
                ),
            ),
        ),
    ),
)

CONTROL = Board(
    "trizone-control",
    "Trizone: control plane",
    "Auto-admin: who leads, and whether everybody holds the newest catalog.",
    (
        (
            "Auto-admin",
            (
                Panel(
                    "Leads",
                    "1 on one member. Without it no table can be made; reads and writes go on.",
                    (by_process("trizone_autoadmin_leads"),),
                ),
                Panel("Members that vote", "", (by_region("trizone_autoadmin_members"),)),
                Panel(
                    "Catalog version",
                    "Of every process; they are equal but for moments.",
                    (
                        by_process("trizone_autoadmin_catalog_version"),
                        by_process("trizone_router_catalog_version"),
                        by_process("trizone_storagenode_catalog_version"),
                    ),
                ),
                Panel(
                    "Storage nodes",
                    "Known, and reporting.",
                    (
                        by_region("trizone_autoadmin_nodes_known", "known"),
                        by_region("trizone_autoadmin_nodes_live", "live"),
                    ),
                ),
                Panel("Routers that watch", "", (by_region("trizone_autoadmin_routers_watching", "routers"),)),
                Panel(
                    "Tables and partitions",
                    "",
                    (
                        by_region("trizone_autoadmin_tables", "tables"),
                        by_region("trizone_autoadmin_partitions", "partitions"),
                        by_region("trizone_autoadmin_tables_creating", "tables being created"),
                    ),
                ),
                Panel(
                    "Splits by cause",
                    "Completed since the cluster was created.",
                    (by_region("trizone_autoadmin_splits_total", "{{cause}}"),),
                ),
                Panel(
                    "Partitions in a split",
                    "trizone status says why a hot partition does not split.",
                    (
                        by_region("trizone_autoadmin_partitions_splitting", "splitting"),
                        by_region("trizone_autoadmin_partitions_sealed", "sealed"),
                        by_region("trizone_autoadmin_partitions_unsplittable", "hot, cannot split"),
                    ),
                ),
            ),
        ),
        (
            "Clocks",
            (
                Panel(
                    "Clock offset",
                    "How far each process's clock is ahead of its region's time. Over 2 s either way is wrong.",
                    (Query("trizone_clock_offset_seconds", "{{region}} {{process}}"),),
                    unit="s",
                    width=12,
                    may_be_negative=True,
                ),
                Panel(
                    "Deletions wait",
                    "1 while a process finds no two zones that agree on the time.",
                    (Query("trizone_clock_deletions_waiting", "{{region}} {{process}}"),),
                    width=12,
                ),
            ),
        ),
    ),
)
