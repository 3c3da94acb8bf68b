"""Runs `make drill` as a user does, in a folder of its own."""

import http.cookiejar
import json
import os
import re
import shlex
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.sources import ROOT


class DrillCommand:
    """`variables` are added to the environment."""

    def __init__(self, folder: Path, **variables: str) -> None:
        self.folder = folder
        self._options = [f"--folder={folder}", "--fault-seconds=2", "--no-pull"]
        self._environment = os.environ | variables

    def make(self, target: str, *options: str) -> str:
        """Return the output. It installs nothing."""
        stamps = ["--old-file=.venv/.ready-for-console", "--old-file=.venv/.ready-to-run"]
        command = ["make", *stamps, target, f"ARGS={shlex.join([*self._options, *options])}"]
        command.append(f"PATH={self._environment['PATH']}")  # only for the recipe, since make may not be on it
        variables = self._environment | {"PATH": os.environ["PATH"]}
        ended = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
        print(ended.stdout, ended.stderr)
        assert ended.returncode == 0
        return ended.stdout + ended.stderr

    @contextmanager
    def killed_after(self, line_part: str) -> Iterator[None]:
        """Run the block when a drill has printed this. Then kill the drill, but not its children."""
        command = [sys.executable, "-u", "-m", "tools.drill", *self._options]
        with subprocess.Popen(
            command, cwd=ROOT, env=self._environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            try:
                assert process.stdout
                output = ""
                while line_part not in output:
                    line = process.stdout.readline()
                    assert line, output
                    output += line
                yield
            finally:
                process.kill()

    def pass_with_two_regions(self) -> str:
        """Run a whole drill, check its report and its consoles, and return its output."""
        output = self.make("drill", "--two-regions")
        assert "being rebuilt" not in output.partition("Step 1 of 4 of the drill: kill leader")[0]
        report = json.loads((self.folder / "drill-report.json").read_text())
        faults = [each["label"].split(" us-east-1")[0] for each in report["faults"]]
        assert faults == ["kill leader", "kill zone", "empty disk of", "cut the regions apart"]
        assert {"down", "leader", "rebuild", "recovery"} <= {each["kind"] for each in report["events"]}
        assert {"lost_writes", "rebuild", "last_writer"} <= {
            each["name"] for each in report["checks"] if each["passed"]
        }
        for region in ("us-east-1", "eu-west-1"):
            page = fetch(printed_address(output, f"Console {region}"))
            assert region in page
            assert "Secret access key" not in page
        return output


def printed_address(output: str, name: str) -> str:
    """The address that the drill has listed under this name."""
    return str(re.findall(rf"^{name} +(http://\S+)", output, re.MULTILINE)[0])


def fetch(url: str) -> str:
    """A page, after redirections that may set cookies."""
    cookies = urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar())
    with urllib.request.build_opener(cookies, urllib.request.ProxyHandler({})).open(url, timeout=60) as response:
        return str(response.read().decode())
