"""Runs the last release's tests and check inputs on this version, and judges the differences.

A comparison gives an outcome for each name: "" if this version behaves as the release did, or else what differs.
"""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from xml.etree import ElementTree

from tests.released.interfaces import LAST_RELEASE
from tests.support.checked.running import check
from tests.support.launching import version_at
from tests.support.programs import problem
from tests.support.sources import PACKAGES, ROOT

ACCEPTED = tomllib.loads(Path(__file__).with_name("accepted.toml").read_text())
TIMEOUT_S = 900
FINDING_MEMBERS = ("function", "operation", "table", "fingerprint", "confirmed", "harm")


class LastRelease:
    """The release's files from git, below `folder`. `product` is the checkout to compare with it."""

    def __init__(self, folder, product=ROOT):
        self._folder = folder
        self._product = product
        self.files = folder / "release"
        version_at(LAST_RELEASE, self.files)
        # Its tests find the source beside their own folder, so the product takes that place.
        self._source = folder / "source"
        self._source.mkdir()
        for package in PACKAGES:
            (self.files / package).rename(self._source / package)
            (self.files / package).symlink_to(product / package)
        (self.files / ".venv").symlink_to(sys.prefix)

    def run_tests(self, *paths, marks="not slow"):
        """Run these tests of the release, by their paths below `tests/`. Return the outcome of each function."""
        results = self._folder / "results.xml"
        results.unlink(missing_ok=True)
        command = [sys.executable, "-m", "pytest", *(f"tests/{path}" for path in paths), "-m", marks, "--tb=short"]
        command += ["--continue-on-collection-errors", f"--junit-xml={results}", "-o", "junit_family=xunit1"]
        command += [f"--basetemp={self._folder / 'temporary'}"]
        if problem("aws"):  # the release takes any file of that name for the AWS CLI
            command += ["-k", "not aws_cli"]
        variables = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
        variables["PYTHONPATH"] = str(self.files)
        done = subprocess.run(command, cwd=self.files, env=variables, capture_output=True, text=True)
        assert results.exists(), done.stdout + done.stderr
        outcomes = _test_outcomes(results)
        assert done.returncode == int(any(outcomes.values())), done.stdout + done.stderr
        idle = [path for path in paths if not any(name.startswith(f"tests/{path}") for name in outcomes)]
        assert not idle, f"No test has run in {idle}."
        return outcomes

    def run_check(self, project, *words):
        """Check a project of the release with both versions, and then with the release's report as the baseline."""
        folder = shutil.copytree(self.files / project, self._folder / "project", dirs_exist_ok=True)
        old = check(folder, *words, project=None, source=self._source)
        assert old.report.get("findings"), old.output
        (folder / "report.json").rename(folder / "baseline.json")
        new = check(folder, *words, project=None, source=self._product)
        accepting = check(folder, "--trizone-baseline=baseline.json", *words, project=None, source=self._product)
        found = _findings(new)
        outcomes = {name: _change(members, found.get(name)) for name, members in _findings(old).items()}
        outcomes["exit code"] = _change(old.code, new.code)
        has_failing_tests = "\nFAILED " in old.output
        is_due = any(each["confirmed"] and not each["deferred"] for each in accepting.report["findings"])
        outcomes["baseline"] = accepting.output if is_due or accepting.code != has_failing_tests else ""
        return {f"check of {' '.join((project, *words))}: {name}": outcome for name, outcome in outcomes.items()}


def _test_outcomes(results):
    """Read pytest's JUnit report. A function's cases share one outcome, and skipped ones have none."""
    outcomes = {}
    for case in ElementTree.parse(results).iter("testcase"):
        if case.find("skipped") is None:
            name = f"{case.get('file')}::{case.get('name').partition('[')[0]}"
            problems = (each.text or each.tag for each in case if each.tag in ("failure", "error"))
            outcomes[name] = outcomes.get(name) or "\n".join(problems)
    return outcomes


def _findings(checked):
    """Return what users rely on in each finding, by its kind and site."""
    assert checked.report, checked.output
    return {
        "{kind}@{file}:{line}".format(**each): [each.get(name) for name in FINDING_MEMBERS]
        for each in checked.report["findings"]
    }


def _change(old, new):
    return "" if old == new else f"{old} became {new}"


def unexplained(outcomes, accepted):
    """Return the differences that have no reason in `accepted`, and the accepted ones that no longer occur."""
    found = {name: outcome for name, outcome in outcomes.items() if outcome and not accepted.get(name)}
    return found | {name: "This no longer differs." for name in accepted if outcomes.get(name) == ""}


def assert_kept(outcomes):
    """Fail unless exactly the accepted differences have occurred."""
    found = "".join(f"\n\n{name}\n{outcome}" for name, outcome in unexplained(outcomes, ACCEPTED).items())
    assert not found, (
        f"Restore the behaviour of {LAST_RELEASE}, or update tests/released/behaviour/accepted.toml:{found}"
    )
