"""The test functions that CI never runs, with the reasons. `make test-full` and `make soak` run them."""

from fnmatch import fnmatchcase

DOWNLOADS = "downloads: they install packages, so a registry or a new release could fail any commit"
CONTAINERS = "containers: they need a container engine, and build images"
ENDURANCE = "endurance: they take minutes, sweep many seeds, or need an idle machine"

EXCEPTIONS = {
    DOWNLOADS: (
        "tests/chaos/hosts/*",
        "tests/clients/*",
        "tests/integration/console/test_requests.py::test_copied_cloudformation_*passes_the_linter",
        "tests/integration/console/test_requests.py::test_copied_terraform_creates_the_same_table",
        "tests/integration/test_dependency_ranges.py::*",
        "tests/integration/test_packaging.py::test_every_python_gets_wheels_of_all_that_make_up_needs",
        "tests/integration/test_packaging.py::test_make_up_needs_neither_links_nor_a_compiler",
        "tests/integration/test_packaging.py::test_the_readmes_tool_runs_a_suite_and_its_advice_adds_the_console",
    ),
    CONTAINERS: ("tests/compose/*", "tests/kubernetes/*"),
    ENDURANCE: (
        "tests/chaos/disks/test_gray_disks.py::test_nothing_is_lost_while_disks_of_leaders_stall_and_fail",
        "tests/chaos/disks/test_log_bound.py::test_one_busy_partition_of_many_does_not_outgrow_the_log",
        "tests/chaos/disks/test_sick_nodes.py::test_a_load_a_backup_and_a_restore_beside_a_busy_core_impair_nobody",
        "tests/chaos/joined/test_joined.py::test_all_features_keep_their_promises_together",
        "tests/chaos/test_elections.py::test_no_election_in_ten_minutes_of_load",
        "tests/chaos/test_healing.py::test_drained_removed_lost_and_wiped_nodes_cost_no_acknowledged_write",
        "tests/chaos/test_kills.py::test_nothing_is_lost_when_processes_are_killed_again_and_again",
        "tests/chaos/test_linearizability.py::test_items_are_linearizable_while_anything_is_killed",
        "tests/chaos/test_many_tables.py::test_a_thousand_tables_survive_a_stall_a_death_and_a_restart",
        "tests/chaos/test_regions.py::test_two_regions_end_with_the_last_writers_items_after_many_deaths",
        "tests/chaos/test_transactions.py::test_money_survives_whatever_is_killed",
        "tests/chaos/test_upkeep.py::test_no_request_fails_while_every_process_is_restarted",
        "tests/chaos/test_upkeep.py::test_no_request_fails_while_every_node_is_emptied_once",
        "tests/chaos/test_upkeep.py::test_a_leader_that_was_asleep_for_five_seconds_answers_nothing_as_one",
        "tests/chaos/test_zones.py::test_links_of_every_kind_are_cut_and_lose_packets",
        "tests/chaos/test_zones.py::test_a_slow_link_slows_its_own_zone_only",
        "tests/integration/api/test_index_wait.py::test_none_of_10_000_queries_misses_its_put_with_default_settings",
        "tests/integration/benchmarks/test_servers.py::test_every_*",
        "tests/property/replication/test_membership.py::test_membership_changes_are_safe_for_many_seeds",
        "tests/property/replication/test_replication.py::test_snapshots_restore_replicas_for_many_seeds",
        "tests/property/replication/test_replication.py::test_replication_is_safe_for_many_seeds",
        "tests/simulation/scale/test_scale.py::test_a_nodes_traffic_grows_less_than_tenfold_from_30_to_1000_nodes",
        "tests/simulation/splits/test_splits.py::test_partitions_split_while_their_index_is_behind",
        "tests/simulation/test_sweep.py::test_fresh_seeds_break_no_guarantee",
        "tests/unit/storagenode/storage/test_growth.py::test_a_store_grows_past_32_gibibytes",
    ),
}


def reason_for(function: str) -> str | None:
    """Return why CI never runs this function, if it is listed."""
    for reason, patterns in EXCEPTIONS.items():
        if any(fnmatchcase(function, pattern) for pattern in patterns):
            return reason
    return None
