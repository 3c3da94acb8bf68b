"""A large result streams in constant memory, and can be cut off at any moment."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.launching import finished, running, trizone_command
from tests.support.terminal import EDITING_BEGINS, in_terminal


def peak_of(command):
    """Run the command with a pipe as its output, and return the lines that it wrote and its peak memory in MB."""
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        lines = peak_kb = 0
        while chunk := os.read(process.stdout.fileno(), 1 << 16):
            lines += chunk.count(b"\n")
            # A child's rusage would also count the memory that this process had when it forked.
            status = Path(f"/proc/{process.pid}/status").read_text().partition("VmHWM:")[2]
            peak_kb = int(status.split()[0]) if status else peak_kb
    assert process.returncode == 0
    return lines, peak_kb / 1024


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
@pytest.mark.timeout(3600)  # beside other clusters, each process may get only a tenth of a core
@pytest.mark.parametrize(
    ("count", "padding"),
    [pytest.param(4_000, 15_000, marks=pytest.mark.slow), pytest.param(1_000_000, 40, marks=pytest.mark.slow)],
)
def test_a_select_streams_in_constant_memory(count, padding, tmp_path):
    data = ("--data", str(tmp_path / "data"))
    with running(*data, "--port", "0") as up:
        up.endpoint()
        for table, items in (("tenth", count // 10), ("whole", count)):
            with (file := tmp_path / f"{table}.json").open("w") as lines:
                lines.writelines(f'{{"id": {number}, "text": "{"x" * padding}"}}\n' for number in range(items))
            assert finished("table", "import", str(file), "--key", "id:N", *data, timeout=1800).returncode == 0
        for name, other_lines in (("json", 0), ("typed-json", 0), ("csv", 1)):
            select = trizone_command("sql", *data, "--format", name, "-e")
            _, tenth_mb = peak_of([*select, "SELECT * FROM tenth"])
            written, whole_mb = peak_of([*select, "SELECT * FROM whole"])
            print(f"{name}: {tenth_mb:.0f} MB for a tenth, {whole_mb:.0f} MB for all")
            assert written == count + other_lines
            assert whole_mb < tenth_mb + 20  # the result has 60 MB

        first_line = ["bash", "-c", '"$@" | head -n 1', "-", *select[:-2], "json", "-e", "SELECT * FROM whole"]
        ended = subprocess.run(first_line, capture_output=True, text=True, check=True)
        assert (ended.stdout.count("\n"), ended.stderr) == (1, "")

        with in_terminal(trizone_command("sql", *data, "--json", "--no-history")) as terminal:
            terminal.expect(EDITING_BEGINS)
            terminal.type("SELECT * FROM whole;\r")
            terminal.expect('"text"')
            terminal.type("\x03")
            assert terminal.expect(rf"Stopped\.\s+{EDITING_BEGINS}").count('"text"') < count / 2
            terminal.type("SELECT id FROM whole WHERE id = 7;\r")
            terminal.expect('{"id": 7}')
