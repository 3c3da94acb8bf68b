"""The benchmarks of the archive, exports and imports."""

import re

import pytest

pytestmark = pytest.mark.slow


def test_the_lag_of_the_archive_is_measured(output_of):
    output = output_of("bench.archive --tables 2 --recovering 1 --seconds 2", SETTLE_S=0)
    assert re.match(r"idle: lag \d.*\nwriting: lag \d", output)


def test_puts_are_measured_with_and_without_recovery(output_of):
    output = output_of("bench.backups --seconds 0.1", ROUNDS=1)
    assert re.findall(r"puts, (\w+) table: .* 0 errors", output) == ["plain", "recovery"]


def test_exports_and_imports_are_timed(output_of):
    pytest.importorskip("amazon.ion")
    assert re.search(r"trizone table import +\| +\d", output_of("bench.transfers --items 20"))


def test_the_second_backup_of_a_table_with_recovery_reads_little(output_of):
    first, second = map(float, re.findall(r"([\d.]+) MB read", output_of("bench.daily_backups --megabytes 5")))
    assert second < first / 4
