"""Renders a scenario's report: for the terminal, as JSON, and as one HTML file without scripts or outside resources."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from html import escape
from pathlib import Path
from typing import Any, NamedTuple

from trizone.errors import explaining_os_errors
from trizone.scenario.chart import chart
from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.chronicle import Chronicle
from trizone.scenario.traffic import TrafficInterval
from trizone.toolkit.local.output_files import write_output
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import printable

CHECK_COLUMNS = ("result", "expected", "observed")
_STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #1f2328; background: #fff; max-width: 960px; margin: 2em auto;
  padding: 0 1em; overflow-wrap: anywhere }
h1 { margin-bottom: 0 } h2 { margin: 1.6em 0 .4em; font-size: 1.2em } p, dt, th { color: #59636e }
h1 span { font-size: .6em; vertical-align: middle; padding: .2em .7em; border: 2px solid; border-radius: 1em }
dl { display: flex; flex-wrap: wrap; gap: .7em } dd { margin: 0; font-size: 1.4em; font-weight: 600 }
dl div { flex: 1 0 7em; background: #f6f8fa; border-radius: 8px; padding: .6em 1em } dt, th { font-size: 13px }
table { border-collapse: collapse; margin: 1em 0; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .3em 1.5em .3em 0; border-bottom: 1px solid #e6e8eb }
td:first-child { white-space: nowrap; width: 6em } td[class] { font-weight: 600 }
pre { background: #fff6f5; border-left: 3px solid #c8372d; padding: .8em; overflow-x: auto; font-size: 12px }
summary { cursor: pointer } figure { margin: 0; overflow-x: auto } svg { min-width: 640px }
@media (max-width: 600px) { th, td { padding-right: .6em; font-size: 12px } }
.passed { color: #1a7f37 } .failed { color: #c8372d } .undecided { color: #9a6700 }
"""


class RunReport(NamedTuple):
    """A finished run: its `checks` of the expectations, and the `chronicle` of its faults, events and traffic."""

    name: str
    description: str
    endpoint: str
    seconds: float
    checks: Sequence[ScenarioCheck]
    chronicle: Chronicle

    @property
    def result(self) -> str:
        """The run's verdict: "failed" if any check failed, "passed" if all passed, and otherwise "undecided"."""
        results = {each.result for each in self.checks}
        if "failed" in results:
            return "failed"
        return "passed" if results == {"passed"} else "undecided"


def publish(report: RunReport, html_path: Path, json_path: Path | None = None) -> int:
    """Print the verdict, write the files, and return the exit code. Raises CommandError."""
    print_table(CHECK_COLUMNS, _check_rows(report))
    _write(html_path, html_report(report))
    if json_path:
        _write(json_path, json.dumps(json_report(report), indent=2) + "\n")
    print(f"{report.chronicle.traffic.totals()} The report is in {printable(str(html_path))}.")
    return 0 if report.result == "passed" else 1


def json_report(report: RunReport) -> dict[str, Any]:
    """Return the report as JSON data. Times are seconds after the start."""
    chronicle = report.chronicle
    traffic = chronicle.traffic
    return {
        "name": report.name,
        "description": report.description,
        "endpoint": report.endpoint,
        "seconds": report.seconds,
        "result": report.result,
        "checks": [each._asdict() | {"passed": bool(each.passed), "result": each.result} for each in report.checks],
        "faults": [asdict(each) for each in chronicle.faults],
        "events": [each._asdict() for each in sorted(chronicle.events)],
        "errors": dict(traffic.errors),
        "totals": _figures(traffic.summed()),
        "interval_seconds": traffic.step_s,
        "intervals": [
            {"at": number * traffic.step_s, **_figures(each)} for number, each in enumerate(traffic.intervals)
        ],
    }


def html_report(report: RunReport) -> str:
    """Return the report as a complete HTML page."""
    name = escape(report.name)
    result = report.result
    chronicle = report.chronicle
    errors = [(f"{count:,}", error) for error, count in chronicle.traffic.errors.most_common()]
    history = [(f"{at:.2f} s", kind, printable(text)) for at, kind, text in sorted(_history(chronicle))]
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>{name}: {result}</title><style>{_STYLE}</style>
<h1>{name} <span class="{result}">{result}</span></h1>
<p>{escape(report.description)} It ran for {report.seconds:.1f} s on {escape(report.endpoint)}.</p>
{_table(CHECK_COLUMNS, _check_rows(report))}
{"".join(_proofs(each) for each in report.checks if each.proofs)}
<h2>What the client saw</h2>
<dl>{"".join(f"<div><dt>{title}</dt><dd>{value}</dd></div>" for title, value in _tiles(chronicle))}</dl>
<figure>{chart(chronicle, report.seconds)}</figure>
{_table(("requests", "error"), errors)}
<h2>What happened</h2>
{_table(("time", "kind", "event"), history) or "<p>There was no fault, and the cluster did not change.</p>"}
</html>
"""


def _write(path: Path, text: str) -> None:
    with explaining_os_errors(f"The report cannot be written to {path}"):
        write_output(path, text.encode(errors="replace"), replaces=True)


def _check_rows(report: RunReport) -> list[tuple[str, str, str]]:
    return [("passed" if each.passed else each.result.upper(), each.expected, each.observed) for each in report.checks]


def _figures(interval: TrafficInterval) -> dict[str, float | None]:
    return {
        "requests": interval.requests,
        "errors": interval.errors,
        "retries": interval.retries,
        "median_ms": interval.latency_ms(0.5),
        "p99_ms": interval.latency_ms(0.99),
        "longest_ms": interval.latency_ms(1),  # the argument is a quantile
    }


def _tiles(chronicle: Chronicle) -> Iterator[tuple[str, str]]:
    """Yield the title and formatted value of each headline figure."""
    for name, value in _figures(chronicle.traffic.summed()).items():
        if value is None:
            continue
        if name.endswith("_ms"):
            decimals = 1 if value < 100 else 0
            yield name.replace("_ms", " latency"), f"{value:,.{decimals}f} ms"
        else:
            yield name, f"{value:,}"


def _history(chronicle: Chronicle) -> Iterator[tuple[float, str, str]]:
    """Yield the time, kind and text of each event and fault, unsorted."""
    yield from chronicle.events
    for each in chronicle.faults:
        # `hits` is None for a fault that does not act on requests. `problem` is empty if it ran as planned.
        hits = "" if each.hits is None else f"requests affected: {each.hits:,}"
        parts = (f"{each.label}, until {each.ended:.2f} s", hits, each.problem)
        yield each.began, "fault", "; ".join(filter(None, parts))


def _proofs(check: ScenarioCheck) -> str:
    """Return the HTML for a failed check's evidence, with all but the first violation collapsed."""
    first, *others = (f"<pre>{escape(proof)}</pre>" for proof in check.proofs)
    more = f"<details><summary>{len(others)} more</summary>{''.join(others)}</details>" if others else ""
    legend = "<p>Each operation begins with the seconds at which it was sent and answered.</p>"
    return f"<h2>Violated: {escape(check.expected)}</h2>{legend}{first}{more}"


def _table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    def cell(text: str) -> str:
        start = f'<td class="{text.lower()}">' if text in ("passed", "FAILED", "UNDECIDED") else "<td>"
        return f"{start}{escape(text)}</td>"

    head = "".join(f"<th>{column}</th>" for column in columns)
    body = "".join(f"<tr>{''.join(map(cell, row))}</tr>" for row in rows)
    return f"<table><tr>{head}</tr>{body}</table>" if rows else ""
