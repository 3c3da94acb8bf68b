#!/usr/bin/env python3
"""Writes the alert rules of deploy/prometheus into the Kubernetes manifests and into the Helm chart.

tools/kubernetes_rules.py [FILE]      FILE: write only the manifest, and to this file
"""

import sys
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TARGET = ROOT / "deploy" / "kubernetes" / "monitoring.yaml"
CHART_TARGET = ROOT / "deploy" / "helm" / "trizone" / "files" / "rules.yaml"

NOTICE = (
    "# Made by tools/kubernetes_rules.py from deploy/prometheus/*rules*.yml: change those, then `make generated`.\n"
)
HEAD = """\
# For Prometheus' operator; leave this file out of kustomization.yaml where there is none.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: trizone
  namespace: trizone
spec:
  # The jobs are router, storagenode and autoadmin, as the rules and dashboards call them.
  jobLabel: app.kubernetes.io/component
  selector:
    matchLabels:
      app.kubernetes.io/name: trizone
  podMetricsEndpoints:
    - port: metrics
      interval: 5s
"""
RULE = """\
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: trizone
  namespace: trizone
spec:
"""


def rules() -> str:
    """Return the groups of all rule files, as the spec of a PrometheusRule."""
    files = sorted((ROOT / "deploy" / "prometheus").glob("*rules*.yml"))
    return "groups:\n" + "".join(file.read_text(encoding="utf-8").partition("\ngroups:\n")[2] for file in files)


def monitoring() -> str:
    """Return the manifest: a PodMonitor and a PrometheusRule."""
    return NOTICE + HEAD + RULE + textwrap.indent(rules(), "  ")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        Path(sys.argv[1]).write_text(monitoring(), encoding="utf-8")
    else:
        TARGET.write_text(monitoring(), encoding="utf-8")
        CHART_TARGET.write_text(NOTICE + rules(), encoding="utf-8")
