"""Renders the Helm chart of today and of earlier releases, alone or in a parent chart."""

import json
import shutil
import subprocess

import pytest
import yaml

from tests.support.programs import path_of
from tests.support.sources import HAS_GIT, ROOT

CHART = ROOT / "deploy/helm/trizone"
PARENTS_SERVICE = """\
apiVersion: v1
kind: Service
metadata: { name: {{ .Release.Name }} }
spec:
  selector: { app: shop }
  ports: [{ port: 80 }]
"""


def released_chart(commit, folder):
    """Unpack a release's chart into a new folder, and return that. Skips the test where the history is missing."""
    command = ["git", "-C", ROOT, "archive", f"{commit}:{CHART.relative_to(ROOT)}"]
    archive = HAS_GIT and subprocess.run(command, capture_output=True, check=False)
    if not archive or archive.returncode:
        pytest.skip("needs earlier releases: use a git clone with its whole history")
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    return folder


def parent_chart(folder, values, dependencies=({},), *, chart=CHART, has_service=False):
    """Write the chart "shop" into a new folder, and return that. It uses `chart` once for each dependency's fields."""
    shutil.copytree(chart, folder / "charts/trizone")
    uses = [{"name": "trizone", "version": "*", **each} for each in dependencies]
    description = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": uses}
    (folder / "Chart.yaml").write_text(json.dumps(description))
    (folder / "values.yaml").write_text(json.dumps(values))
    if has_service:
        (folder / "templates").mkdir()
        (folder / "templates/service.yaml").write_text(PARENTS_SERVICE)
    return folder


def run_helm(chart, values, *words):
    """Run Helm on a chart with some values, and without any cluster. Skips the test where Helm is missing."""
    command = [path_of("helm"), *words, chart, "--values=-", "--kubeconfig=/dev/null", "--kube-version=1.30.0"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def objects_in(done):
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each]


def of_kind(objects, *kinds):
    return {each["metadata"]["name"]: each for each in objects if each["kind"] in kinds}


def pod_templates(objects):
    """Return the template of each object that has pods, by the object's name."""
    owners = of_kind(objects, "StatefulSet", "Job", "CronJob")
    return {name: each["spec"].get("jobTemplate", each)["spec"]["template"] for name, each in owners.items()}
