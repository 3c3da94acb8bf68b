"""What pyproject.toml says, and which requirements apply to a Python version."""

import re
import tomllib
from pathlib import Path

from packaging.requirements import Requirement

PYPROJECT = tomllib.loads((Path(__file__).resolve().parents[2] / "pyproject.toml").read_text())
PROJECT = PYPROJECT["project"]
PYTHONS = re.findall(r"Python :: (3\.\d+)", " ".join(PROJECT["classifiers"]))


def requirements(lines: list[str], version: str) -> list[Requirement]:
    """Those of the lines that apply to this machine with another version of Python."""
    python = {"python_version": version, "python_full_version": f"{version}.0"}
    parsed = [Requirement(line) for line in lines if not line.startswith("#")]
    return [each for each in parsed if each.marker is None or each.marker.evaluate(python)]
