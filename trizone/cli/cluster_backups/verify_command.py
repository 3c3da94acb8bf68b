"""`trizone archive verify`: finds the archive, shows progress and prints the report."""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import re
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from trizone.backup.copies import exact_time, open_archive
from trizone.backup.verify import ArchiveCheck, Finding, Report
from trizone.client import connect
from trizone.client.target import DATA_DEFAULT, Endpoint, SettingsFiles, locate
from trizone.cluster.archive.catalog_copy import CatalogCopy, copy_of
from trizone.cluster.archive.keys import unlock_with
from trizone.cluster.archive.manifest import Period
from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.survey import Survey
from trizone.cluster.configuration import environment_values
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import ARCHIVE, RouterSettings, Settings
from trizone.cluster.wire import admin_pb2, common_pb2
from trizone.errors import ClientError, CommandError
from trizone.launcher.composition import overridden
from trizone.local.terminal import GREEN, RED, Styled, counted, print_table, printable, progress_bar

TERMINAL_PAUSE_S: Final = 0.2
LOG_PAUSE_S: Final = 5.0


def verify_archive(arguments: argparse.Namespace) -> int:
    """Returns 1 if anything is missing or damaged, or a key cannot be used. Raises CommandError."""
    total = Report()
    for settings, cluster in _targets(arguments):
        with open_archive(settings) as store, _Progress() as progress:
            unlock = unlock_with(settings, SystemClock(), SystemRandom())
            check = ArchiveCheck(store, read_data=arguments.read_data, progress=progress.show, unlock=unlock)
            report = asyncio.run(check.verify(cluster))
        if cluster is None and not report.findings:
            raise CommandError(f"There is no archive of Trizone at {settings.archive}.", code=1)
        total.findings += report.findings
        total.damage |= report.damage
        total.warnings += report.warnings
        total.key_problems += report.key_problems
    if arguments.json:
        print(json.dumps(_as_json(total), indent=2))
    else:
        _show(total, read_data=arguments.read_data)
    return int(not total.is_clean or bool(total.key_problems))


def _targets(arguments: argparse.Namespace) -> Iterator[tuple[Settings, CatalogCopy | None]]:
    """Each archive's settings, with the catalog of its running cluster unless --archive is given."""
    values = dict(arguments.set)
    if arguments.archive is not None:
        if arguments.data is not DATA_DEFAULT or arguments.port or arguments.url or arguments.endpoint:
            raise CommandError("Name either a cluster or an --archive.")
        yield overridden(_plain_settings(arguments.config), {**values, "archive": _url(arguments.archive)}), None
        return
    for settings, survey in _surveys(arguments):
        update = common_pb2.CatalogUpdate.FromString(survey.catalog)
        if not update.version:
            raise CommandError("No process has sent the catalog; check the archive alone with --archive.", code=1)
        members = [admin_pb2.StatusReply.FromString(each) for each in survey.members.values() if each]
        location = settings.archive or next((each.archive.location for each in members if each.archive.location), "")
        topology = Topology(update.cluster_id).with_update(update_from_wire(update))
        yield overridden(settings, {"archive": location, **values}), copy_of(topology, time.time())


def _url(archive: str) -> str:
    if "://" not in archive and not archive.lower().startswith(("file:", "s3:")):
        return Path(archive).absolute().as_uri()
    if not re.match(ARCHIVE, archive):
        raise CommandError(f"--archive takes a folder, file:///ABSOLUTE/PATH or s3://BUCKET/PREFIX, not {archive!r}.")
    return archive


def _surveys(arguments: argparse.Namespace) -> list[tuple[Settings, Survey]]:
    client = connect(locate(arguments))
    if isinstance(client.target, Endpoint):
        return [(_plain_settings([]), client.survey())]
    regions = client.regions()
    try:
        return [(each.settings, each.survey()) for each in regions]
    except ClientError as error:
        if arguments.config:
            raise
        raise type(error)(f"{error}\nWithout a cluster, name the archive with --archive.") from None


def _plain_settings(files: list[str]) -> Settings:
    """The settings for S3, from files or the environment."""
    if not files:
        given = {name: value for name, value in environment_values(os.environ).items() if name.startswith("s3_")}
        return overridden(RouterSettings(cluster_id="none", name="none", auto_admins=("127.0.0.1:1",)), given)
    return connect(SettingsFiles(files)).settings


class _Progress:
    """One line on standard error. A terminal shows it in place."""

    def __init__(self) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._shown_at = float("-inf")

    def __enter__(self) -> _Progress:
        return self

    def __exit__(self, *_: object) -> None:
        if self._is_terminal:
            print("\r\x1b[K", end="", file=sys.stderr, flush=True)

    def show(self, done: int, total: int, size: int) -> None:
        if (
            time.monotonic() - self._shown_at >= (TERMINAL_PAUSE_S if self._is_terminal else LOG_PAUSE_S)
            or done == total
        ):
            self._shown_at = time.monotonic()
            line = f"{progress_bar(done / total if total else 1)}  checked {done} of {total}, {size / 1e6:,.1f} MB"
            print(f"\r{line}\x1b[K" if self._is_terminal else f"{line}\n", end="", file=sys.stderr, flush=True)


def _show(report: Report, *, read_data: bool) -> None:
    for cluster in dict.fromkeys(each.cluster for each in report.findings):
        print(f"cluster {printable(cluster) or 'unknown'}")
        rows = (_row(each) for each in report.findings if each.cluster == cluster)
        print_table(("kind", "table", "name", "id", "time", "restorable"), rows)
        print()
    for key, what in sorted(report.damage.items()):
        print(printable(f"{key}: {what}"))
    for problem in report.key_problems:
        print(printable(problem))
    for warning in report.warnings:
        print(printable(f"warning: {warning}"))
    lost = sum(each.restorable != "yes" for each in report.findings)
    if not report.findings:
        print("The cluster has no backups or recovery windows.")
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
    return " to ".join(map(exact_time, dict.fromkeys(period)))


def _as_json(report: Report) -> dict[str, Any]:
    def seconds(period: Period) -> dict[str, float]:
        return {"first": period.first / 1000, "last": period.last / 1000}

    entries = [
        vars(each) | {"period": each.period and seconds(each.period), "intact": list(map(seconds, each.intact))}
        for each in report.findings
    ]
    return {
        "entries": entries,
        "damage": [{"key": key, "problem": what} for key, what in sorted(report.damage.items())],
        "warnings": report.warnings,
        **({"key_problems": report.key_problems} if report.key_problems else {}),
    }
