"""A run's report: one HTML file without scripts or outside resources."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from html import escape

from trizone.cluster.faults.model import REQUEST_KINDS
from trizone.scenario.chart import chart
from trizone.scenario.verdicts import ScenarioCheck, ScenarioRun

CHECK_COLUMNS = ("result", "expected", "observed")
_STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #222; max-width: 960px; margin: 2em auto; padding: 0 1em }
table { border-collapse: collapse; margin: 1em 0; display: block; overflow-x: auto }
th, td { text-align: left; padding: .25em 2em .25em 0; border-bottom: 1px solid #ddd; overflow-wrap: break-word }
@media (max-width: 600px) { th, td { padding-right: .6em; font-size: 12px } }
.passed { color: #1a7f37 } .failed { color: #c8372d }
"""


def check_rows(checks: Iterable[ScenarioCheck]) -> list[tuple[str, str, str]]:
    """The rows under `CHECK_COLUMNS`."""
    return [("passed" if each.passed else "FAILED", each.expected, each.observed) for each in checks]


def totals(run: ScenarioRun) -> str:
    """The counts of requests, errors and retries."""
    errors, retries = sum(bool(each.error) for each in run.requests), sum(each.retry for each in run.requests)
    return f"Requests: {len(run.requests)}, errors: {errors}, retries: {retries}."


def html_report(run: ScenarioRun, checks: Sequence[ScenarioCheck]) -> str:
    """The whole page."""
    name, verdict = escape(run.scenario.name), "passed" if all(each.passed for each in checks) else "failed"
    faults = [
        (
            each.fault,
            f"{each.began - run.began:.2f} s",
            f"{each.ended - run.began:.2f} s",
            each.hits if each.fault.kind in REQUEST_KINDS else "-",
        )
        for each in run.faults
    ]
    errors = Counter(each.error for each in run.requests if each.error).most_common()
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{name}: {verdict}</title><style>{_STYLE}</style>
<h1>{name}: <span class="{verdict}">{verdict}</span></h1>
<p>{escape(run.scenario.description)}</p>
{_table(CHECK_COLUMNS, check_rows(checks))}
<h2>What the client saw</h2>
<p>{totals(run)}</p>
{chart(run)}
{_table(("fault", "from", "until", "requests affected"), faults)}
{_table(("error", "requests"), errors)}
</html>
"""


def _table(columns: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
    def row(tag: str, cells: Sequence[object]) -> str:
        start = '<tr class="failed">' if cells[0] == "FAILED" else "<tr>"
        return start + "".join(f"<{tag}>{escape(str(cell))}</{tag}>" for cell in cells) + "</tr>"

    return f"<table>{row('th', columns)}{''.join(row('td', each) for each in rows)}</table>" if rows else ""
