#!/usr/bin/env python3
"""Renders the Helm chart into the plain manifests of deploy/kubernetes, with the values there.

tools/kubernetes_manifests.py HELM [FOLDER]      HELM: that program's path; FOLDER: write there instead
"""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
CHART = ROOT / "deploy" / "helm" / "trizone"
TARGET = ROOT / "deploy" / "kubernetes"
NAMESPACE = "trizone-db"
"""Not "trizone", where the manifests of 0.7.0 have a cluster whose objects these would damage."""
NOTICE = (
    "# Made by tools/kubernetes_manifests.py from deploy/helm/trizone: change that or values.yaml, then `make "
    "generated`.\n"
)


def manifests(helm: str) -> dict[str, str]:
    """Return the text of each file. The hooks are left out, because only Helm runs them at the right moment."""
    command = [helm, "template", "trizone", str(CHART), "--values", str(TARGET / "values.yaml"), "--no-hooks"]
    command += ["--namespace", NAMESPACE, "--kubeconfig=/dev/null", "--kube-version=1.30.0"]
    rendered = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    files = dict.fromkeys(("trizone.yaml", "monitoring.yaml"), NOTICE)
    for document in filter(str.strip, re.split(r"^---\n", rendered, flags=re.MULTILINE)):
        name = "monitoring.yaml" if "/templates/monitoring.yaml\n" in document else "trizone.yaml"
        files[name] += f"---\n{document.strip()}\n"
    return files


if __name__ == "__main__":
    folder = Path(sys.argv[2]) if len(sys.argv) > 2 else TARGET
    for name, text in manifests(sys.argv[1]).items():
        (folder / name).write_text(text, encoding="utf-8")
