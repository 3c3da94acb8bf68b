"""Writes the summary of a support bundle: the findings, which processes answered, and what is missing."""

from collections.abc import Iterator
from typing import Final

from trizone.cluster.process_report import VERSION
from trizone.operator_tools.support_bundle.contents import BundleContents, ProcessSummary, indented_json
from trizone.operator_tools.support_bundle.public_status import iso_time
from trizone.toolkit.terminal.text import printable

FINDINGS_NAMED: Final = 20


def summary_files(contents: BundleContents, now: float) -> dict[str, bytes]:
    """Return the summary for people and the one for programs, by name. `now` is the Unix time."""
    members = {
        "collected_at": iso_time(now),
        "command_version": VERSION,
        "feature_levels": contents.feature_levels,
        "processes": sorted(contents.processes, key=lambda each: each.folder),
        "missing": sorted(contents.missing),
    }
    text = "".join(f"{printable(line)}\n" for line in _lines(contents, now))
    return {"summary.txt": text.encode(), "summary.json": indented_json(members)}


def _lines(contents: BundleContents, now: float) -> Iterator[str]:
    yield f"Trizone {VERSION} collected this support bundle at {iso_time(now)}."
    yield "It has no secrets, items or logs. It names tables, attributes, users, hosts, clients' addresses and files."
    yield ""
    for region, level in sorted(contents.feature_levels.items()):
        yield f"The feature level of {region} is {'unknown' if level is None else level}."
    for region, findings in sorted(contents.findings.items()):
        yield ""
        yield f"Findings in {region}:" if findings else f"The status of {region} has no findings."
        yield from (f"  {each.severity}: {each.line}" for each in findings[:FINDINGS_NAMED])
        if len(findings) > FINDINGS_NAMED:
            yield f"  {region}/status.json lists all {len(findings):,}."
    yield ""
    yield "Processes:"
    for each in sorted(contents.processes, key=lambda each: each.folder):
        yield f"  {each.folder}: {each.role} at {each.address}, {_state(each)}"
    yield ""
    yield "Missing:" if contents.missing else "Nothing is missing."
    for part in sorted(contents.missing):
        yield f"  {part.source}, {part.part}: {part.reason}"


def _state(process: ProcessSummary) -> str:
    if not process.answered:
        return "no answer"
    level = process.supported_feature_level
    version = f"version {process.version or 'unknown'}"
    return version if level is None else f"{version}, supports feature level {level}"
