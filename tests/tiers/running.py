"""Runs stages as processes, and collects their results."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from tests.tiers.plans import Stage
from tests.tiers.summary import Finished, Result


def run_stages(stages: Sequence[Stage], arguments: Sequence[str]) -> list[Finished]:
    """Run every stage, also after a failure. The output of a background stage waits in its pipe until the end."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        processes = {}
        for stage in stages:
            command = [*stage.command, f"--results={folder / stage.name}", *arguments]
            if stage.background:
                process = subprocess.Popen(["nice", *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            else:
                print(f"== {stage.name}", flush=True)
                process = subprocess.Popen(command)
            stack.callback(_wait, stage, process)  # after Ctrl-C too, so that pytest can stop its clusters
            processes[stage.name] = process
            if not stage.background:
                process.wait()
        return [Finished(each.name, _wait(each, processes[each.name]), _read(folder / each.name)) for each in stages]


def _wait(stage: Stage, process: subprocess.Popen) -> int:
    if process.stdout and not process.stdout.closed:
        print(f"== {stage.name}", flush=True)
        while output := process.stdout.read1():
            sys.stdout.buffer.write(output)
            sys.stdout.buffer.flush()
        process.stdout.close()
    return process.wait()


def _read(path: Path) -> list[Result]:
    return [Result(*row) for row in json.loads(path.read_text())] if path.exists() else []
