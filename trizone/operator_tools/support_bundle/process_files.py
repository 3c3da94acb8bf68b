"""Adds one process's settings, metrics and version to a support bundle, and records what is missing.

A process normally sends all three in its *report*. A `NoAnswer` holds the reason why a source gave nothing. The
*feature level* is a number that says which cluster features a process's version supports.
"""

import re
from dataclasses import dataclass
from typing import Final

from trizone.cluster.process_report import METRICS_BYTES_MAX, ProcessReport, cut_metrics
from trizone.operator_tools.support_bundle.attempts import NoAnswer
from trizone.operator_tools.support_bundle.contents import NO_METRICS, BundleContents, ProcessSummary
from trizone.toolkit.local.data_directory import ProcessRecord

_SUPPORTED_LEVEL: Final = re.compile(r"^trizone_supported_feature_level (\d{1,9})\.0$", re.MULTILINE)
_CUT: Final = f"Only their first {METRICS_BYTES_MAX >> 20} MiB are included."


@dataclass(frozen=True)
class ProcessAnswers:
    """What was collected from one process: its own report, or substitutes for it.

    Without a report, `scraped` comes from the metrics port, and `settings` from the file of `trizone up`.
    """

    report: ProcessReport | NoAnswer
    scraped: bytes | NoAnswer = b""
    settings: dict[str, object] | None = None


def add_process(contents: BundleContents, folder: str, process: ProcessRecord, answers: ProcessAnswers) -> None:
    """Add the settings, metrics and version of a process, and list those that are missing."""
    report = answers.report
    if isinstance(report, NoAnswer):
        level = _add_substitutes(contents, folder, answers, report.reason)
        version = None
        answered = isinstance(answers.scraped, bytes)  # its metrics port responded, so it is alive
    else:
        _add_report(contents, folder, report)
        version = report.version
        level = report.supported_feature_level
        answered = True
    contents.processes.append(ProcessSummary(folder, process.role, process.address, answered, version, level))


def _add_report(contents: BundleContents, folder: str, report: ProcessReport) -> None:
    contents.add_json(folder, "settings.json", report.settings)
    if report.metrics:
        contents.add(folder, "metrics.txt", report.metrics.encode())
    else:
        contents.lacks(folder, "metrics", NO_METRICS)
    if report.are_metrics_cut:
        contents.lacks(folder, "metrics", _CUT)


def _add_substitutes(contents: BundleContents, folder: str, answers: ProcessAnswers, reason: str) -> int | None:
    """Add what is known of a process that gave no report, and return the feature level that it supports."""
    if answers.settings is None:
        contents.lacks(folder, "version and settings", reason)
    else:
        contents.add_json(folder, "settings.json", answers.settings)
        contents.lacks(folder, "version", reason)
    if isinstance(answers.scraped, NoAnswer):
        contents.lacks(folder, "metrics", answers.scraped.reason)
        return None
    metrics = cut_metrics(answers.scraped)
    contents.add(folder, "metrics.txt", metrics.encode())
    if len(answers.scraped) > METRICS_BYTES_MAX:
        contents.lacks(folder, "metrics", _CUT)
    level = _SUPPORTED_LEVEL.search(metrics)
    return int(level[1]) if level else None
