#!/usr/bin/env python3
"""Writes the alert rules of deploy/prometheus into the Helm chart.

tools/kubernetes_rules.py [FILE]      FILE: write to this file instead
"""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TARGET = ROOT / "deploy" / "helm" / "trizone" / "files" / "rules.yaml"
NOTICE = (
    "# Made by tools/kubernetes_rules.py from deploy/prometheus/*rules*.yml: change those, then `make generated`.\n"
)


def rules() -> str:
    """Return the groups of all rule files, as the spec of a PrometheusRule."""
    files = sorted((ROOT / "deploy" / "prometheus").glob("*rules*.yml"))
    return "groups:\n" + "".join(file.read_text(encoding="utf-8").partition("\ngroups:\n")[2] for file in files)


if __name__ == "__main__":
    target = Path(sys.argv[1]) if len(sys.argv) > 1 else TARGET
    target.write_text(NOTICE + rules(), encoding="utf-8")
