"""Writes the result of a check as text in the style of a compiler, and as JSON. Pure.

A check reruns an application's tests with injected faults. A target is one behaviour of DynamoDB at one call site, and
it is exercised once a rerun has injected its fault. A finding is either confirmed by its effect, or only possible.
"""

from __future__ import annotations

import textwrap
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from trizone.testing.check.model import CallSite, Kind, SiteFinding, Trial
from trizone.testing.check.search import SiteTarget
from trizone.toolkit.terminal.text import counted, printable

WIDTH: Final = 110
SOURCE_MAX: Final = 160
NOT_EXERCISED_MAX: Final = 20
"""How many sites the text lists for each reason. The JSON has all."""

NOTHING_APPLIES: Final = "none of the behaviours applies to these calls as the tests make them"
ADVICE: Final[Mapping[Kind, tuple[str, str]]] = {
    "unprocessed": (
        "A batch is cut short when a partition or table is throttled, or when a read exceeds 16 MB. SDKs do not retry "
        "that.",
        "Send UnprocessedItems or UnprocessedKeys again, with a backoff, and raise an error if some remain.",
    ),
    "short-page": (
        "A page ends after 1 MB or at its Limit, both counted before the filter, so it can even be empty.",
        "Pass LastEvaluatedKey as ExclusiveStartKey until a reply has none, even after an empty page, or use the "
        "SDK's paginator.",
    ),
    "lost-reply": (
        "After a timeout, a broken connection or an error 500, the SDK retries a write that may have succeeded.",
        "Store an id of the request in the item and test it in the condition, or use a transaction with a "
        "ClientRequestToken.",
    ),
    "stale-read": (
        "Reads are eventually consistent by default, and global indexes always are. They lag most under load.",
        "Read the table with ConsistentRead, use the values that the write returns, or guard the next write with a "
        "condition.",
    ),
    "conflict": (
        "A transaction is cancelled whenever another write touches one of its items at the same time.",
        "Read CancellationReasons. Retry after TransactionConflict, and raise what you do not recognize.",
    ),
    "duplicate-batch": (
        "Lambda delivers each record at least once, and repeats a batch after an error or a timeout.",
        "Store the record's eventID or sequence number with the write, and skip the records that are known.",
    ),
}
"""For each kind: when it happens on AWS, and the usual fix."""


class CheckReport(NamedTuple):
    """A check's result: the `targets` that were checked, and those that were skipped as `accepted` by the user."""

    targets: Sequence[SiteTarget]
    accepted: Sequence[SiteTarget]
    other_sites: Sequence[CallSite]
    """The sites to whose requests, in these tests, none of the behaviours applies."""
    reruns: int
    command: Callable[[Trial], str]
    """Gives the command that repeats a trial."""

    @property
    def findings(self) -> list[SiteFinding]:
        """The findings in the order of their sites. Confirmed ones come last, so that they stay on the screen."""
        found = [each.finding for each in self.targets if each.finding]
        return sorted(found, key=lambda each: (each.verdict.is_confirmed, each.trial.site, each.trial.kind))

    @property
    def confirmed(self) -> int:
        """How many findings are confirmed."""
        return sum(each.verdict.is_confirmed for each in self.findings)

    @property
    def not_exercised(self) -> list[SiteTarget]:
        """The targets that no trial has disturbed, by their site."""
        return sorted((each for each in self.targets if not each.exercised), key=lambda each: (each.site, each.kind))


def selector(trial: Trial) -> str:
    """Return the value of the option `only` that selects this trial's behaviour and site."""
    return f"{trial.kind}@{trial.site}"


def text_lines(report: CheckReport, source_line: Callable[[CallSite], str], *, is_selection: bool) -> Iterator[str]:
    """Yield what was not exercised, the findings and a summary. A selection of sites gets the tests' output too."""
    by_reason = defaultdict[tuple[Kind, str], list[str]](list)
    for target in report.not_exercised:
        by_reason[target.kind, target.reason or "the check was interrupted"].append(str(target.site))
    groups = [(f"{reason} [{kind}]", sites) for (kind, reason), sites in sorted(by_reason.items())]
    if report.other_sites:
        groups.append((NOTHING_APPLIES, [str(site) for site in report.other_sites]))
    for reason, all_sites in groups:
        sites = list(dict.fromkeys(all_sites))
        more = f" and {len(sites) - NOT_EXERCISED_MAX} more" if len(sites) > NOT_EXERCISED_MAX else ""
        yield f"not exercised: {reason}"
        yield from _wrapped("  ", ", ".join(sites[:NOT_EXERCISED_MAX]) + more)
    seen = {each.kind for each in (*report.targets, *report.accepted)}
    unseen = [kind for kind in ADVICE if kind not in seen]
    if unseen and not is_selection:
        yield from _wrapped("not exercised: ", f"the tests reach no call that could show {', '.join(unseen)}")
    for finding in report.findings:
        yield ""
        yield from _finding_lines(finding, source_line(finding.trial.site), report.command(finding.trial))
        if is_selection and finding.output:
            yield ""
            for line in finding.output.splitlines():
                yield f"    {printable(line.expandtabs())}".rstrip()
    sites_checked = len({each.site for each in report.targets if each.exercised})
    accepted = f", {len(report.accepted)} accepted" if report.accepted else ""
    yield ""
    yield (
        f"Trizone checked {counted(sites_checked, 'call site')} in {counted(report.reruns, 'rerun')}: "
        f"{report.confirmed} confirmed, {len(report.findings) - report.confirmed} possible{accepted}."
    )


def _finding_lines(finding: SiteFinding, source: str, command: str) -> Iterator[str]:
    trial, exchange, verdict, _ = finding
    level = "confirmed" if verdict.is_confirmed else "possible"
    yield printable(f"{trial.site}: {level}: {verdict.title} [{trial.kind}]")
    if shown := (source or exchange.expression).strip():
        yield f"    {printable(shown[:SOURCE_MAX])}{'…' if len(shown) > SOURCE_MAX else ''}"
    sentences = (verdict.dynamodb, verdict.code, verdict.effect, *ADVICE[trial.kind])
    for label, text in zip(("DynamoDB", "The code", "The test", "On AWS", "Usual fix"), sentences, strict=True):
        yield from _wrapped(f"  {label:<10}", text)
    yield f"  {'Repeat':<10}{printable(command)}"


def _wrapped(label: str, text: str) -> list[str]:
    indent = " " * len(label)
    return textwrap.wrap(
        printable(text),
        WIDTH,
        initial_indent=label,
        subsequent_indent=indent,
        break_on_hyphens=False,
        break_long_words=False,
    )


def json_form(report: CheckReport) -> dict[str, Any]:
    """Return the report file's content. docs/using/check.md describes it."""
    not_exercised = [_site_form(each.kind, each.site) | {"reason": each.reason} for each in report.not_exercised]
    not_applicable = [_site_form(None, each) | {"reason": NOTHING_APPLIES} for each in report.other_sites]
    return {
        "findings": [_finding_form(each, report.command(each.trial)) for each in reversed(report.findings)],
        "accepted": [_site_form(each.kind, each.site) for each in report.accepted],
        "not_exercised": not_exercised + not_applicable,
    }


def _finding_form(finding: SiteFinding, command: str) -> dict[str, Any]:
    trial, exchange, verdict, _ = finding
    return _site_form(trial.kind, trial.site) | {
        "table": trial.site.table or exchange.table,
        "expression": exchange.expression,
        "test": trial.test or exchange.origin.test or None,
        "confirmed": verdict.is_confirmed,
        "fault": trial.fault,
        "message": verdict.title,
        "evidence": f"DynamoDB {verdict.dynamodb} The code {verdict.code} The test {verdict.effect}",
        "repeat": command,
    }


def _site_form(kind: Kind | None, site: CallSite) -> dict[str, Any]:
    place = {"file": site.file or None, "line": site.line or None, "function": site.function or None}
    return {"kind": kind, **place, "operation": site.operation, "table": site.table, "expression": site.expression}
