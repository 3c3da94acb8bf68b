"""The example application under `pytest --trizone-check`, and the options for accepting and repeating findings."""

import shlex

import pytest

from tests.support.checked.running import check
from tests.support.sources import ROOT
from trizone.testing.check.model import KINDS

EXAMPLE = ROOT / "examples/ticket_shop"


def test_the_example_has_a_bug_of_each_kind_and_the_readme_shows_real_output(tmp_path):
    checked = check(tmp_path, project=EXAMPLE)
    assert sorted(kind for _, _, kind in checked.findings()) == sorted((*KINDS, "race")), checked.output
    assert (checked.code, checked.findings(confirmed=False)) == (1, set())
    for page in ("README.md", "docs/using/check.md"):
        shown = (ROOT / page).read_text().partition("$ pytest --trizone-check\n...\n")[2].partition("```")[0]
        assert shown
        assert all(part in checked.output for part in shown.split("...\n")), checked.output


@pytest.mark.slow
def test_findings_are_repeated_and_accepted(tmp_path):
    first = check(tmp_path, "-p", "xdist.plugin", "-n2", project=EXAMPLE)
    charge = next(each for each in first.report["findings"] if each["kind"] == "lost-reply")
    repeated = check(tmp_path, *shlex.split(charge["repeat"])[2:], project=None)
    assert repeated.report["findings"] == [charge]
    assert "assert ada()" in repeated.output  # the failed test's traceback

    (tmp_path / "report.json").rename(tmp_path / "known.json")
    source = (tmp_path / "tickets.py").read_text()
    source = source.replace('RequestItems={"tickets": puts})', 'RequestItems={"tickets": puts})  # trizone: accept')
    source = source.replace("def seats_of(show):\n", "def seats_of(show):\n    # trizone: accept short-page\n")
    source = source.replace(
        "def register(user, email):\n", "def register(user, email):\n    # trizone: accept conflict\n"
    )
    (tmp_path / "tickets.py").write_text(source)
    later = check(tmp_path, "--trizone-baseline=known.json", project=None)
    assert {each["kind"] for each in later.report["accepted"]} == {"lost-reply", "unprocessed", "short-page"}
    assert {kind for _, _, kind in later.findings()} == {"stale-read", "conflict", "duplicate-batch", "race"}

    (tmp_path / "report.json").rename(tmp_path / "known.json")
    last = check(tmp_path, "--trizone-baseline=known.json", project=None)
    assert (last.code, last.report["findings"]) == (0, []), last.output


@pytest.mark.slow
def test_a_file_elsewhere_cannot_replace_the_projects_configuration(tmp_path):
    (known := tmp_path / "other/known.json").parent.mkdir()
    known.write_text('{"rules_version": 4, "findings": []}')
    (folder := tmp_path / "project").mkdir()
    checked = check(folder, "--trizone-baseline", str(known), project=EXAMPLE)
    assert (checked.code, "with the equals sign" in checked.output) == (pytest.ExitCode.USAGE_ERROR, True), (
        checked.output
    )
