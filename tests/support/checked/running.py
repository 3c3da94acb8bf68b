"""Checks the programs in this folder, or another project, and reads the report."""

import json
import re
import shutil
import sys
from pathlib import Path
from typing import NamedTuple

from tests.support.sources import ROOT
from tests.support.suites.running import PYTEST, run_python

HERE = Path(__file__).parent


class Checked(NamedTuple):
    code: int
    output: str
    report: dict

    def findings(self, confirmed=True):
        found = self.report["findings"]
        return {(each["file"], each["line"], each["kind"]) for each in found if each["confirmed"] is confirmed}


def check(folder, *words, project=HERE, python=sys.executable, command=(*PYTEST, "--trizone-check"), source=ROOT):
    """Run the command with `words` on a copy of the project. Files that the folder has already are kept."""
    if project is not None:
        shutil.copytree(project, folder, dirs_exist_ok=True)
    (report := folder / "report.json").unlink(missing_ok=True)
    ended = run_python(
        folder, *command, "--trizone-report=report.json", *words, python=python, timeout=600, source=source
    )
    return Checked(ended.returncode, ended.stdout, json.loads(report.read_text()) if report.exists() else {})


def marked(*files, project=HERE, verb="finds"):
    """The bugs that the comments in these files announce."""
    return {
        (file, number, kind)
        for file in files
        for number, line in enumerate((project / file).read_text().splitlines(), 1)
        for kinds in re.findall(rf"(?:#|//) {verb} (.*)", line)
        for kind in kinds.split()
    }
