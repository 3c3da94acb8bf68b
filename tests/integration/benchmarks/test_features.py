"""The benchmarks of single features."""

import re

import pytest

pytestmark = pytest.mark.slow


def test_a_backfill_is_timed(output_of):
    assert re.search(r"20 items: [\d.]+ s, peak memory [1-9]", output_of("bench.features.backfill --items 20"))


def test_cached_gets_are_compared_with_routed_ones(output_of):
    output = output_of("bench.features.cache --connections 2 --rounds 1 --seconds 0.5", has_target=True, ITEMS=20)
    assert re.search(r"router \d+ µs, cache \d+ µs", output)


def test_creating_tables_is_timed(output_of):
    assert "2 tables: median" in output_of("bench.features.many_tables --tables 2 --rounds 1", TURN_TABLES=2)


def test_starts_and_resets_of_the_test_server_are_timed(output_of):
    output = output_of("bench.features.single_process --turns 1 --resets 2")
    assert re.search(r"ratio of the starts: .*\n1 resets: .*\n2 resets: ", output)


def test_memory_is_measured_while_tables_come_and_go(output_of):
    rows = output_of("bench.features.table_cycles --cycles 3 --step 2").splitlines()
    assert [row.split()[0] for row in rows] == ["cycles", "0", "2", "3"]


def test_vector_searches_are_timed_until_after_a_failover(output_of):
    output = output_of("bench.features.vectors --vectors 30 --dimensions 4", ROUNDS=1, SEARCHES=2, GET_SECONDS=0.1)
    assert "after its leader is killed: first search" in output


def test_every_part_of_triggers_is_measured(output_of):
    output = output_of("bench.triggers --records 25", WRITES=3, IDLE_MAPPINGS=2, IDLE_S=0.1, BAD_MAPPINGS=1, TURNS=1)
    assert re.search(r"(?s)trigger run: p50 .*a backlog: .*with 2 mappings.*as many that fail: p50", output)
