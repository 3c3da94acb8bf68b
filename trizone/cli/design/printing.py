"""Prints the report of `trizone design check` and `trizone design advise`."""

import json
import textwrap
from math import ceil

import msgspec

from trizone.data_tools.design.findings import subject_of
from trizone.data_tools.design.report import DesignReport, LoadResult
from trizone.data_tools.design.usage import PARTITIONS, PartitionLoad, PatternUse, Units, figure
from trizone.toolkit.terminal.sizes import size_text
from trizone.toolkit.terminal.tables import GREEN, RED, Styled, print_table
from trizone.toolkit.terminal.text import counted, printable

WIDTH = 120


def print_report(report: DesignReport, *, strict: bool, as_json: bool) -> int:
    """Print the report. Return the exit code: 1 if a pattern failed or, with `strict`, if there is a warning."""
    if as_json:
        print(json.dumps(msgspec.to_builtins(report), indent=2))
    else:
        _print_patterns(report.patterns)
        _print_loads(report)
        _print_costs(report)
        if report.load_test:
            _print_load_test(report.load_test)
        for use in report.failed:
            _print_problem("FAILED", use.name, use.failure, use.remedy)
        for finding in report.findings:
            _print_problem("Warning", finding.subject, finding.text, finding.remedy)
        patterns = counted(len(report.patterns), "pattern")
        warnings = counted(len(report.findings), "warning")
        print(f"\n{patterns}, {len(report.failed)} failed, {warnings}.")
    return int(bool(report.failed or (strict and report.findings)))


def _print_patterns(patterns: list[PatternUse]) -> None:
    columns = ("pattern", "operation", "on", "per second", "items read", "returned", "units", "result", "condition")
    print_table(columns, map(_pattern_row, patterns))
    if any(each.is_scaled for each in patterns):
        print("~ marks figures that are scaled up from a sample.")


def _pattern_row(use: PatternUse) -> list[object]:
    mark = "~" if use.is_scaled else ""
    units = [text for text in (_units(use.read_units, "read"), _units(use.write_units, "write")) if text]
    return [
        use.name,
        use.operation + (f" x {figure(use.requests)}" if use.requests > 1 else ""),
        subject_of(use.table, use.index),
        figure(use.per_second),
        mark + figure(use.items_read) if use.read_units else "",
        mark + figure(use.items_returned) if use.read_units else "",
        mark + ", ".join(units),
        Styled("FAILED", RED) if use.failure else Styled("ok", GREEN),
        use.condition,
    ]


def _units(units: Units, kind: str) -> str:
    return f"{figure(sum(units.values()))} {kind}" if units else ""


def _print_loads(report: DesignReport) -> None:
    rows = [
        [
            subject_of(load.table, load.index),
            load.direction.lower(),
            figure(sum(load.partitions)),
            f"{figure(max(load.partitions))} of {figure(load.limit)}",
            Styled("HOT", RED) if load.is_hot else Styled(_partitions_needed(load), GREEN),
            f"{load.keys[0].key} ({figure(load.keys[0].units)})" if load.keys else "",
        ]
        for load in report.loads
    ]
    if rows:
        print()
        print_table(("load on", "kind", "units a second", "busiest of 8 partitions", "result", "busiest key"), rows)


def _partitions_needed(load: PartitionLoad) -> str:
    """Return "ok", with an estimate of the partitions if the table must split further to carry the load."""
    needed = ceil(PARTITIONS * max(load.partitions) / load.limit)
    return f"ok with about {needed:,} partitions" if needed > PARTITIONS else "ok"


def _print_costs(report: DesignReport) -> None:
    print()
    print_table(
        ("monthly cost of", "size", "on demand", "provisioned", "storage", "share of cost", "share of reads"),
        (
            [
                subject_of(each.table, each.index),
                size_text(each.size),
                _dollars(each.bill.on_demand),
                _dollars(each.bill.provisioned),
                _dollars(each.bill.storage),
                f"{each.cost_share:.0%}",
                f"{each.query_share:.0%}",
            ]
            for each in report.costs
        ),
    )
    bill = report.bill
    print(
        f"With storage: {_dollars(bill.on_demand + bill.storage)} on demand at {report.utilization:.0%} of these rates,"
        f" or {_dollars(bill.provisioned + bill.storage)} provisioned (prices of {printable(report.prices.date)})."
    )
    if report.break_even is not None and report.break_even <= 1:
        print(f"Provisioned capacity is cheaper if the average load is above {report.break_even:.1%} of these rates.")


def _print_load_test(result: LoadResult) -> None:
    scaled = f", with rates and limits divided by {figure(result.divisor)}" if result.divisor > 1 else ""
    print(f"\nLoad for {result.seconds} s on {result.partitions} partitions{scaled}:")
    print_table(
        ("pattern", "runs", "throttled", "by"),
        ([each.name, figure(each.runs), figure(each.throttled), ", ".join(each.causes)] for each in result.patterns),
    )


def _print_problem(label: str, subject: str, text: str, remedy: str) -> None:
    print()
    print(textwrap.fill(printable(f"{label}: {subject}: {text}"), WIDTH, subsequent_indent="  "))
    if remedy:
        print(textwrap.fill(printable(f"Remedy: {remedy}"), WIDTH, initial_indent="  ", subsequent_indent="  "))


def _dollars(amount: float) -> str:
    return f"${amount:,.2f}"
