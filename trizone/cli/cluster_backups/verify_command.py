"""Runs `trizone archive verify`: finds the archive, shows progress and prints the report.

The *archive* is the folder or S3 bucket that holds a cluster's backups and its data for point-in-time recovery.
A `Finding` is one thing to restore, such as a backup or a recovery window, whether or not it has a problem. If a
window is only partly restorable, `intact` has its usable periods.
"""

import argparse
import asyncio
import json
import os
import re
import sys
import time
from pathlib import Path
from typing import Any, Final, NamedTuple

from trizone.cluster.archive.periods import Period, exact_time
from trizone.cluster.clients.commands import ReportDamage
from trizone.cluster.clients.survey import Survey
from trizone.cluster.configuration import environment_values
from trizone.cluster.settings import ARCHIVE, RouterSettings, Settings
from trizone.errors import ClientError, CommandError
from trizone.operator_tools.backup.verify import ArchiveTarget, Finding, Report, running_target, verify_archives
from trizone.operator_tools.launcher.overrides import overridden
from trizone.toolkit.client import client_for, connect
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.target import DATA_DEFAULT, Endpoint, SettingsFiles
from trizone.toolkit.terminal.progress import ProgressEvent, StatusLine, clear_progress, replace_line, warn
from trizone.toolkit.terminal.tables import GREEN, RED, Styled, print_table
from trizone.toolkit.terminal.text import counted, printable

TERMINAL_INTERVAL_S: Final = 0.2
LOG_INTERVAL_S: Final = 5.0


class _Region(NamedTuple):
    client: ClusterClient
    settings: Settings
    survey: Survey


def verify_archive(arguments: argparse.Namespace) -> int:
    """Return 1 if anything is missing, damaged or partial, or a key cannot be used. Raises CommandError."""
    surveys = _surveys(arguments) if arguments.archive is None else []
    targets = _targets(arguments, surveys)
    read_data = arguments.read_data
    try:
        report = asyncio.run(verify_archives(targets, read_data=read_data, on_progress=_StatusPrinter().show))
    finally:
        clear_progress()
    if arguments.json:
        print(json.dumps(_as_json(report), indent=2))
    else:
        _show(report, read_data=read_data)
    if report.damage:
        for region in surveys:
            _report_damage(region.client, report)
    return int(not report.is_clean or bool(report.key_problems))


def _report_damage(client: ClusterClient, report: Report) -> None:
    """Tell auto-admin of the damaged objects, so that no new backup builds on them. A failure is only a warning."""
    try:
        if client.run(ReportDamage(tuple(report.damage))):
            warn("Auto-admin checks the damaged objects now. New backups will not build on them.")
    except ClientError as error:
        warn(f"warning: auto-admin was not told of the damage, so new backups may build on it. {error}")


def _targets(arguments: argparse.Namespace, surveys: list[_Region]) -> list[ArchiveTarget]:
    """Return the archive that --archive names, or else that of each running region, with the settings of --set."""
    values = dict(arguments.set)
    if arguments.archive is None:
        running = (running_target(settings, survey) for _, settings, survey in surveys)
        return [ArchiveTarget(overridden(settings, values), cluster) for settings, cluster in running]
    if arguments.data is not DATA_DEFAULT or arguments.port or arguments.url or arguments.endpoint:
        raise CommandError("Name either a cluster or an --archive.")
    overridden_settings = overridden(_plain_settings(arguments.config), values | {"archive": _url(arguments.archive)})
    return [ArchiveTarget(overridden_settings)]


def _url(archive: str) -> str:
    """Convert the value of --archive, which may be a plain path, to a URL. Raises CommandError."""
    if "://" not in archive and not archive.lower().startswith(("file:", "s3:")):
        return Path(archive).absolute().as_uri()
    if not re.match(ARCHIVE, archive):
        raise CommandError(f"--archive takes a folder, file:///ABSOLUTE/PATH or s3://BUCKET/PREFIX, not {archive!r}.")
    return archive


def _surveys(arguments: argparse.Namespace) -> list[_Region]:
    """Return the client and settings of each running region, with the current state of its processes."""
    client = client_for(arguments)
    if isinstance(client.target, Endpoint):
        return [_Region(client, _plain_settings([]), client.survey())]
    regions = client.regions()
    try:
        return [_Region(each, each.settings, each.survey()) for each in regions]
    except ClientError as error:
        if arguments.config:
            raise
        raise type(error)(f"{error} Without a cluster, name the archive with --archive.") from None


def _plain_settings(files: list[str]) -> Settings:
    """Return the settings for S3, from these files or else the environment."""
    if not files:
        given = {name: value for name, value in environment_values(os.environ).items() if name.startswith("s3_")}
        # No cluster is contacted, so the required fields get placeholders.
        return overridden(RouterSettings(cluster_id="none", name="none", auto_admins=("127.0.0.1:1",)), given)
    return connect(SettingsFiles(files)).settings


class _StatusPrinter:
    """A rate-limited progress display on standard error: in place on a terminal, and otherwise line by line."""

    def __init__(self) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._next_at = float("-inf")
        self._line = StatusLine()

    def show(self, status: ProgressEvent) -> None:
        if time.monotonic() >= self._next_at or status.fraction == 1:
            self._next_at = time.monotonic() + (TERMINAL_INTERVAL_S if self._is_terminal else LOG_INTERVAL_S)
            write = replace_line if self._is_terminal else warn
            write(self._line.text(status))


def _show(report: Report, *, read_data: bool) -> None:
    """Print what each cluster can restore, then the problems, then a one-line verdict."""
    for cluster in dict.fromkeys(each.cluster for each in report.findings):
        print(f"cluster {printable(cluster) or 'unknown'}")
        rows = (_row(each) for each in report.findings if each.cluster == cluster)
        print_table(("kind", "table", "name", "id", "time", "restorable"), rows)
        print()
    for key, what in sorted(report.damage.items()):
        print(printable(f"{key}: {what}"))
    for backup, tables in report.lacking.items():
        for table in tables:
            print(
                printable(f"The backup {backup.rpartition('/')[2]} lacks the table {table.name}: {table.explanation}")
            )
    for problem in report.key_problems:
        print(printable(problem))
    for warning in report.warnings:
        print(printable(f"warning: {warning}"))
    lost = sum(each.restorable != "yes" for each in report.findings)
    if not report.findings:
        print("The cluster has no backups or recovery windows.")
    elif report.lacking and not report.damage and lost == len(report.lacking):
        print(f"No object is missing or damaged, but found {counted(lost, 'partial cluster backup')}.")
    elif not report.is_clean:
        whole = f"{lost} of {len(report.findings)} cannot be restored in full" if lost else "all can still be restored"
        print(f"Found {counted(len(report.damage), 'missing or damaged object')}; {whole}.")
    elif report.key_problems:
        print("No object is missing or damaged, but restores need the keys above.")
    elif read_data:
        print("Everything can be restored: every object was read, and has its checksum.")
    else:
        print("Every object exists and has its size. --read-data also checks the contents.")


def _row(finding: Finding) -> tuple[object, ...]:
    parts = f": {', '.join(map(_period, finding.intact))}" if finding.restorable == "partly" and finding.intact else ""
    restorable = Styled(finding.restorable + parts, GREEN if finding.restorable == "yes" else RED)
    shown_id = finding.id.rpartition("/")[2] if finding.kind == "backup" else ""
    return finding.kind, finding.table, finding.name, shown_id, finding.period and _period(finding.period), restorable


def _period(period: Period) -> str:
    """Format a period as "FIRST to LAST", or as one time if the two are equal."""
    return " to ".join(map(exact_time, dict.fromkeys(period)))


def _as_json(report: Report) -> dict[str, Any]:
    def seconds(period: Period) -> dict[str, float]:
        return {"first": period.first / 1000, "last": period.last / 1000}

    entries = [
        vars(each) | {"period": each.period and seconds(each.period), "intact": list(map(seconds, each.intact))}
        for each in report.findings
    ]
    content: dict[str, Any] = {
        "entries": entries,
        "damage": [{"key": key, "problem": what} for key, what in sorted(report.damage.items())],
        "warnings": report.warnings,
    }
    if report.key_problems:
        content["key_problems"] = report.key_problems
    if report.lacking:
        content["lacking"] = [
            {
                "id": backup,
                "table": table.name,
                "reason": table.lack.reason,
                "last_good": table.last and {"name": table.last.name, "id": table.last_id, "time": table.last.created},
            }
            for backup, tables in report.lacking.items()
            for table in tables
        ]
    return content
