"""The benchmarks of many tables."""

import pytest

pytestmark = pytest.mark.slow


def test_memory_is_measured_while_tables_come_and_go(output_of):
    rows = output_of("bench.table_cycles --cycles 3 --step 2").splitlines()
    assert [row.split()[0] for row in rows] == ["cycles", "0", "2", "3"]
