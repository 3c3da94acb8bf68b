"""Measures a checkout's code in a child process."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from bench.cost.counts import Cost, CostError, Costs

THIS_CHECKOUT: Final = Path(__file__).resolve().parents[2]
_INTERPRETER_VARIABLES: Final = ("LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "PYTHONHOME")
"""Some interpreters do not start without these. The child gets no other variable of the environment."""
_PROGRAM: Final = """
import sys
sys.modules["trizone.dynamo._item_scan"] = None  # not every checkout has the C extension
from bench.cost.measuring import main
main()
"""


def measure(checkout: Path) -> Costs:
    """Run this benchmark, on this interpreter, with the package `trizone` of `checkout`. Raises CostError."""
    package = checkout.resolve() / "trizone"
    if not (package / "__init__.py").is_file():
        raise CostError(f"{checkout} is not a checkout of Trizone.")
    environment = {name: os.environ[name] for name in _INTERPRETER_VARIABLES if name in os.environ}
    environment |= {"PYTHONPATH": str(THIS_CHECKOUT), "PYTHONHASHSEED": "0"}
    with tempfile.TemporaryDirectory(prefix="trizone-cost-") as folder:
        Path(folder, "trizone").symlink_to(package)  # imports search the current folder first
        command = [sys.executable, "-B", "-c", _PROGRAM]
        child = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE)
    if child.returncode:
        raise CostError(f"The measurement of {checkout} failed with exit code {child.returncode}.")
    return {name: Cost(**cost) for name, cost in json.loads(child.stdout).items()}


def require_commit(checkout: Path, commit: str) -> None:
    """Raise CostError unless the checkout is an unchanged one of this commit."""
    command = ["git", "-C", str(checkout), "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"]
    found = subprocess.run(command, capture_output=True, text=True).stdout.strip()
    if not found.startswith(commit) or found.endswith("-dirty"):
        raise CostError(f"{checkout} must be an unchanged checkout of commit {commit}.")
