"""Writes the result of a check as text in the style of a compiler, and as JSON. Pure.

A check reruns an application's tests with injected faults. A target is one behaviour of DynamoDB at one call site, and
it is exercised once a rerun has injected its fault. A finding is either confirmed by its effect, or only possible.
"""

from __future__ import annotations

import textwrap
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, Final, NamedTuple

from trizone.testing.check.advice import advice_for
from trizone.testing.check.model import CallSite, Kind, SiteFinding, Trial
from trizone.testing.check.rule_versions import RULES_VERSION
from trizone.testing.check.targets import NEEDLESS_ERROR, SiteTarget, severity
from trizone.toolkit.terminal.text import counted, printable

WIDTH: Final = 110
CALLERS_SHOWN: Final = 4
SOURCE_MAX: Final = 160
NOT_EXERCISED_MAX: Final = 20
"""How many sites the text lists for each reason. The JSON has all."""

NOTHING_APPLIES: Final = "none of the behaviours applies to these calls as the tests make them"


class KeptSite(NamedTuple):
    """A baseline's site that this run has not reached. With a `kind` it is accepted, and without one only known."""

    kind: Kind | None
    site: CallSite
    fingerprint: str
    rules_version: int
    """The version of the rules that have last checked the site."""


class CheckReport(NamedTuple):
    """A check's result: the `targets` that were checked, and the sites that the user has `accepted`."""

    targets: Sequence[SiteTarget]
    accepted: Sequence[tuple[Kind, CallSite]]
    sites: Sequence[CallSite]
    """Every line that has sent a request or has led to one."""
    deferred: Collection[tuple[Kind, CallSite]]
    """The findings that do not fail the check, because the baseline's older rules could not make them."""
    other_sites: Sequence[CallSite]
    """The sites to whose requests, in these tests, none of the behaviours applies."""
    left_out: Sequence[str]
    """The modules outside the tests' folders that are not checked, because they count as test code."""
    kinds: Sequence[Kind]
    """The behaviours that this check can try."""
    reruns: int
    is_complete: bool
    command: Callable[[Trial], str]
    """Gives the command that repeats a trial."""

    @property
    def findings(self) -> list[ReportedFinding]:
        """The findings: lost or wrong data, then needless errors, then possible bugs, each by site."""
        found = [ReportedFinding(each, finding) for each in self.targets if (finding := each.finding)]
        return sorted(found, key=lambda each: (-severity(each.finding), each.target.site, each.target.kind))

    @property
    def confirmed(self) -> list[SiteFinding]:
        """The confirmed findings."""
        return [each.finding for each in self.findings if each.finding.verdict.is_confirmed]

    @property
    def not_exercised(self) -> list[SiteTarget]:
        """The targets that no trial has disturbed, by their site."""
        return sorted((each for each in self.targets if not each.exercised), key=lambda each: (each.site, each.kind))


class ReportedFinding(NamedTuple):
    """A finding with its target, which knows the stack of the request."""

    target: SiteTarget
    finding: SiteFinding

    @property
    def wrappers(self) -> Sequence[CallSite]:
        """The lines from the request's own up to the blamed one, without that."""
        route = self.target.worst
        return route.places[: route.depth]

    @property
    def callers(self) -> Sequence[CallSite]:
        """The lines that have led to the blamed one, innermost first."""
        route = self.target.worst
        return route.places[route.depth + 1 :]

    @property
    def other_callers(self) -> Sequence[CallSite]:
        """The other lines that call the blamed function in some test."""
        direct = {each.places[each.depth + 1] for each in self.target.routes if each.depth + 1 < len(each.places)}
        return sorted(direct.difference(self.callers))


def selector(trial: Trial) -> str:
    """Return the value of the option `only` that selects this trial's behaviour and site."""
    return f"{trial.kind}@{trial.site}"


def text_lines(report: CheckReport, source_line: Callable[[CallSite], str], *, is_selection: bool) -> Iterator[str]:
    """Yield what was not exercised, the findings and a summary. A selection of sites gets the tests' output too."""
    yield from _not_exercised_lines(report, is_selection=is_selection)
    findings = report.findings
    gathered = [each for each in findings if severity(each.finding) == NEEDLESS_ERROR and not is_selection]
    for each in findings:
        finding = each.finding
        if not any(each is other for other in gathered):
            yield ""
            yield from _finding_lines(each, source_line(finding.trial.site), report.command(finding.trial))
        elif each is gathered[0]:
            yield ""
            yield from _needless_error_lines([other.finding for other in gathered], report.command)
        if is_selection and finding.output:
            yield ""
            for line in finding.output.splitlines():
                yield f"    {printable(line.expandtabs())}".rstrip()
    sites_checked = len({each.site for each in report.targets if each.exercised})
    confirmed = len(report.confirmed)
    accepted = f", {len(report.accepted)} accepted" if report.accepted else ""
    yield ""
    yield (
        f"Trizone checked {counted(sites_checked, 'call site')} in {counted(report.reruns, 'rerun')}: "
        f"{confirmed} confirmed, {len(findings) - confirmed} possible{accepted}."
    )
    if report.deferred:
        yield "These findings need newer rules than the baseline's, so they do not change the exit code:"
        yield from (printable(f"  {site} [{kind}]") for kind, site in sorted(report.deferred))
        yield "Fix them, or accept them with a new report as the baseline."


def _not_exercised_lines(report: CheckReport, *, is_selection: bool) -> Iterator[str]:
    by_reason = defaultdict[tuple[Kind, str], list[CallSite]](list)
    for target in report.not_exercised:
        by_reason[target.kind, target.reason].append(target.site)
    groups = [(f"{reason} [{kind}]", sites) for (kind, reason), sites in sorted(by_reason.items())]
    if report.other_sites:
        groups.append((NOTHING_APPLIES, list(report.other_sites)))
    for reason, sites in groups:
        yield f"not exercised: {reason}"
        yield from _wrapped("  ", _listed(sites, NOT_EXERCISED_MAX))
    if report.left_out:
        yield "left out: these modules count as test code, so their requests get no faults"
        yield from _wrapped("  ", ", ".join(report.left_out))
    seen = {each.kind for each in report.targets} | {kind for kind, _ in report.accepted}
    unseen = [kind for kind in report.kinds if kind not in seen]
    if unseen and report.is_complete and not is_selection:
        yield from _wrapped("not exercised: ", f"the tests reach no call that could show {', '.join(unseen)}")


def _listed(sites: Sequence[CallSite], most: int, separator: str = ", ") -> str:
    """Join the first sites, and count the others."""
    names = list(dict.fromkeys(map(str, sites)))
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return separator.join(names[:most]) + more


def _finding_lines(reported: ReportedFinding, source: str, command: str) -> Iterator[str]:
    trial, exchange, verdict, _ = reported.finding
    advice = advice_for(reported.finding)
    level = "confirmed" if verdict.is_confirmed else "possible"
    yield printable(f"{trial.site}: {level}: {verdict.title} [{trial.kind}]")
    if shown := (source or exchange.spelled_out or exchange.expression).strip():
        yield f"    {printable(shown[:SOURCE_MAX])}{'…' if len(shown) > SOURCE_MAX else ''}"
    yield from _row("DynamoDB", verdict.dynamodb)
    for step in verdict.steps:
        yield from _row("", step)
    yield from _row("The code", verdict.code)
    yield from _row("The test", verdict.effect)
    yield from _row("Sent by", _listed(reported.wrappers, CALLERS_SHOWN, ", from "))
    yield from _row("Called by", _listed(reported.callers, CALLERS_SHOWN, ", from "))
    yield from _row("Also by" if reported.callers else "Called by", _listed(reported.other_callers, CALLERS_SHOWN))
    yield from _row("On AWS", advice.on_aws)
    yield from _row("Usual fix", advice.fix)
    yield f"  {'Repeat':<10}{printable(command)}"


def _needless_error_lines(findings: list[SiteFinding], command: Callable[[Trial], str]) -> Iterator[str]:
    """Yield one entry for all sites that give only a needless error."""
    first = findings[0]
    advice = advice_for(first)
    place = str(first.trial.site) if len(findings) == 1 else counted(len(findings), "site")
    yield printable(f"{place}: confirmed: {first.verdict.title} [{first.trial.kind}]")
    for each in findings:
        test = f", in {each.verdict.failed_test}" if each.verdict.failed_test else ""
        yield printable(f"    {each.trial.site}: {each.exchange.operation} on {each.exchange.table}{test}")
    yield from _row("DynamoDB", "applied a conditional write, and the reply was lost.")
    yield from _row("The code", "sent it again, and failed its own condition. The caller gets a needless error.")
    yield from _row("On AWS", advice.on_aws)
    yield from _row("Usual fix", advice.fix)
    yield f"  {'Repeat':<10}{printable(command(first.trial))}"


def _row(label: str, text: str) -> list[str]:
    """Return the lines of a labelled paragraph. An empty text has none."""
    return _wrapped(f"  {label:<10}", text)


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


def json_form(
    report: CheckReport, fingerprint: Callable[[CallSite], str], kept: Sequence[KeptSite] = ()
) -> dict[str, Any]:
    """Return the report file's content. docs/using/check.md describes it."""

    def place_form(site: CallSite) -> dict[str, Any]:
        request = {"operation": site.operation, "table": site.table, "expression": site.expression}
        terms = {"terms": site.terms} if site.terms else {}
        return {**_line_form(site), **request, **terms, "fingerprint": fingerprint(site) or None}

    def site_form(kind: Kind | None, site: CallSite) -> dict[str, Any]:
        return {"kind": kind, **place_form(site)}

    def kept_form(each: KeptSite) -> dict[str, Any]:
        older = {"rules_version": each.rules_version} if each.rules_version != RULES_VERSION else {}
        return place_form(each.site) | {"fingerprint": each.fingerprint or None} | older

    accepted = [site_form(kind, site) for kind, site in report.accepted]
    findings = [site_form(each.target.kind, each.target.site) | _details(each, report) for each in report.findings]
    not_exercised = [site_form(each.kind, each.site) | {"reason": each.reason} for each in report.not_exercised]
    not_applicable = [site_form(None, each) | {"reason": NOTHING_APPLIES} for each in report.other_sites]
    return {
        "rules_version": RULES_VERSION,
        "complete": report.is_complete,
        "findings": findings,
        "accepted": accepted + [{"kind": each.kind, **kept_form(each)} for each in kept if each.kind],
        "not_exercised": not_exercised + not_applicable,
        "sites": [place_form(each) for each in report.sites] + [kept_form(each) for each in kept if not each.kind],
    }


def _details(reported: ReportedFinding, report: CheckReport) -> dict[str, Any]:
    trial, exchange, verdict, _ = reported.finding
    return {
        "table": trial.site.table or exchange.table,
        "expression": trial.site.expression or exchange.expression,
        "test": reported.finding.test or None,
        "confirmed": verdict.is_confirmed,
        "deferred": (trial.kind, trial.site) in report.deferred,
        "harm": "needless-error" if verdict.is_needless_error else "data",
        "fault": trial.fault,
        "message": verdict.title,
        "evidence": f"DynamoDB {verdict.dynamodb} The code {verdict.code} The test {verdict.effect}",
        "steps": list(verdict.steps),
        "wrappers": [_line_form(each) for each in reported.wrappers],
        "callers": [_line_form(each) for each in reported.callers],
        "fix": advice_for(reported.finding).fix,
        "repeat": report.command(trial),
    }


def _line_form(site: CallSite) -> dict[str, Any]:
    return {"file": site.file or None, "line": site.line or None, "function": site.function or None}
