"""The benchmark of daily backups."""

import re

import pytest

pytestmark = pytest.mark.slow


def test_the_second_backup_of_a_table_with_recovery_reads_little(output_of):
    first, second = map(float, re.findall(r"([\d.]+) MB read", output_of("bench.daily_backups --megabytes 5")))
    assert second < first / 4
