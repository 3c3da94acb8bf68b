"""What deploy/ holds fits together: manifests, units, settings of containers; generated files are fresh."""

import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest
import yaml

from tests.support.programs import needs, path_of
from tests.support.sources import ROOT
from trizone.cluster.configuration import read_settings
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    Settings,
    StorageNodeSettings,
)

KUBERNETES = ROOT / "deploy" / "kubernetes"
MANIFESTS = sorted(path.name for path in KUBERNETES.glob("*.yaml") if path.stem not in ("kustomization", "values"))
EXTENSIONS = {"PodMonitor", "PrometheusRule"}
CLUSTER_FILE = {"TRIZONE_CLUSTER_ID": "c", "TRIZONE_JOIN_TOKEN": "t" * 16}
SCHEMAS = "1.30"
KINDS: dict[str, type[Settings]] = {
    "router": RouterSettings,
    "storagenode": StorageNodeSettings,
    "autoadmin": AutoAdminSettings,
}


def _objects() -> list[dict[str, Any]]:
    return [each for name in MANIFESTS for each in yaml.safe_load_all((KUBERNETES / name).read_text())]


def _pods() -> list[dict[str, Any]]:
    return [each for each in _objects() if each["kind"] == "StatefulSet"]


@pytest.mark.parametrize("name", MANIFESTS)
def test_kubernetes_takes_the_manifests(name: str) -> None:
    for each in yaml.safe_load_all((KUBERNETES / name).read_text()):
        if each["kind"] not in EXTENSIONS:
            kubernetes_validate.validate(each, SCHEMAS, strict=True)


def test_a_wrong_manifest_is_found() -> None:
    wrong = dict(_pods()[0], spec={**_pods()[0]["spec"], "replikas": 3})
    with pytest.raises(kubernetes_validate.ValidationError):
        kubernetes_validate.validate(wrong, SCHEMAS, strict=True)


def test_the_kustomization_names_all_manifests() -> None:
    named = yaml.safe_load((KUBERNETES / "kustomization.yaml").read_text())["resources"]
    assert sorted(named) == MANIFESTS


def test_an_update_stops_one_replica_at_a_time_and_a_cold_start_cannot_deadlock() -> None:
    services = {each["metadata"]["name"]: each["spec"] for each in _objects() if each["kind"] == "Service"}
    sets = [each["spec"] for each in _objects() if each["kind"] == "StatefulSet"]
    assert [spec["updateStrategy"] for spec in sets] == [{"type": "OnDelete"}] * 7
    for spec in sets:
        path = spec["template"]["spec"]["containers"][0]["readinessProbe"]["httpGet"]["path"]
        assert path == ("/readyz?connected" if spec["serviceName"] == "trizone-router" else "/readyz?synced")
        assert spec["podManagementPolicy"] == "Parallel"
        assert services[spec["serviceName"]]["publishNotReadyAddresses"]


def test_selectors_find_what_they_are_for() -> None:
    pods = [each["spec"]["template"]["metadata"]["labels"] for each in _pods()]
    for each in _objects():
        selector = each["spec"].get("selector") if each["kind"] != "Namespace" else None
        for labels in (selector, each.get("spec", {}).get("podSelector")):
            wanted = (labels or {}).get("matchLabels", labels) or {}
            assert any(wanted.items() <= pod.items() for pod in pods), each["metadata"]["name"]


@pytest.mark.parametrize("pod", _pods(), ids=lambda pod: pod["metadata"]["name"])
def test_pods_have_no_rights_and_settings_that_exist(pod: dict[str, Any]) -> None:
    spec = pod["spec"]["template"]["spec"]
    (container,) = spec["containers"]
    assert spec["securityContext"]["runAsNonRoot"]
    assert not spec["automountServiceAccountToken"]
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert {"startupProbe", "livenessProbe", "readinessProbe"} <= set(container)
    kind = KINDS[container["args"][0]]
    environment = {each["name"]: each.get("value", "from-the-pod") for each in container["env"]}
    name = environment.setdefault("POD_NAME", environment.get("TRIZONE_NAME", ""))
    name = f"{pod['metadata']['name']}-0" if name == "from-the-pod" else name
    environment = {key: re.sub(r"\$\([A-Z_]+\)", name, value) for key, value in environment.items()}
    settings = read_settings(kind, [], CLUSTER_FILE | environment)
    assert settings.tls_certificate
    assert not isinstance(settings, RouterSettings) or (settings.auth == "enforce" and settings.https_certificate)


def test_the_manifests_hold_no_secret() -> None:
    assert "Secret" not in {each["kind"] for each in _objects()}


def test_the_manifests_are_the_charts_rendering(tmp_path: Path) -> None:
    subprocess.run([sys.executable, ROOT / "tools/kubernetes_manifests.py", path_of("helm"), tmp_path], check=True)
    for name in ("trizone.yaml", "monitoring.yaml"):
        fresh, committed = (list(yaml.safe_load_all((each / name).read_text())) for each in (tmp_path, KUBERNETES))
        assert fresh == committed, "`make generated` brings deploy/kubernetes up to date"


def _compose_environments() -> list[tuple[str, str, dict[str, str]]]:
    """File, command and environment of each service of ours in the compose files that stand alone."""
    found = []
    for name in ("compose.yaml", "compose.regions.yaml"):
        for service in yaml.safe_load((ROOT / "deploy" / name).read_text())["services"].values():
            command = service.get("command", [""])[0]
            if command in KINDS:
                environment = {
                    key: re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", value) for key, value in service["environment"].items()
                }
                found.append((name, command, environment))
    return found


def test_containers_have_settings_that_exist() -> None:
    environments = _compose_environments()
    assert len(environments) > 10
    for _, command, environment in environments:
        read_settings(KINDS[command], [], CLUSTER_FILE | environment)


def test_containers_drop_all_rights() -> None:
    for name in ("compose.yaml", "compose.regions.yaml"):
        for service in yaml.safe_load((ROOT / "deploy" / name).read_text())["services"].values():
            assert service["cap_drop"] == ["ALL"]
            assert service["read_only"]
            assert service["security_opt"] == ["no-new-privileges:true"]
            assert not {"privileged", "cap_add", "ulimits", "pid", "ipc"} & set(service)


def test_the_image_is_built_by_old_engines_too() -> None:
    dockerfile = (ROOT / "deploy" / "Dockerfile").read_text()
    assert not re.search(r"--mount|--chmod|--link|<<", re.sub(r"^#.*$", "", dockerfile, flags=re.MULTILINE))
    assert re.search(r"^USER 10001:10001$", dockerfile, re.MULTILINE)
    folders = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]["package-dir"].values()
    copied = " ".join(re.findall(r"^COPY (\w.*) \S+$", dockerfile, re.MULTILINE)).split()
    ignored = (ROOT / ".dockerignore").read_text().splitlines()
    assert {f"!{path}" for path in (*folders, *copied)} <= set(ignored)


@needs("systemd-analyze")
def test_systemd_takes_the_unit(tmp_path: Path) -> None:
    unit = (ROOT / "deploy" / "systemd" / "trizone@.service").read_text()
    # It looks whether the program and the user are there.
    unit = re.sub(
        r"^(User|Group)=.*\n", "", unit.replace("/opt/trizone/bin/trizone", sys.executable), flags=re.MULTILINE
    )
    for role in KINDS:
        (tmp_path / f"trizone@{role}.service").write_text(unit)
        command = ["systemd-analyze", "verify", "--man=no", str(tmp_path / f"trizone@{role}.service")]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        said = [line for line in done.stderr.splitlines() if "trizone@" in line]
        assert (done.returncode, said) == (0, [])


@pytest.mark.parametrize(
    ("tool", "made"),
    [
        ("configuration.py", "docs/running/configuration.md"),
        ("kubernetes_rules.py", "deploy/helm/trizone/files/rules.yaml"),
        ("partiql_tables.py", "trizone/api/partiql/parse_tables.json"),
    ],
)
def test_generated_files_are_fresh(tool: str, made: str, tmp_path: Path) -> None:
    fresh = tmp_path / "fresh"
    subprocess.run([sys.executable, ROOT / "tools" / tool, fresh], check=True)
    assert fresh.read_text() == (ROOT / made).read_text(), f"`make generated` brings {made} up to date"


def test_each_of_the_three_regions_has_both_others_as_peers() -> None:
    services = yaml.safe_load((ROOT / "deploy/compose.regions.yaml").read_text())["services"]
    regions = {name[:2]: each["command"][-1] for name, each in services.items() if name.endswith("-init")}
    assert len(set(regions.values())) == 3
    for short in regions:
        peers = {f"{region}={other}-replicator:7100" for other, region in regions.items() if other != short}
        assert set(services[f"{short}-replicator"]["environment"]["TRIZONE_PEERS"].split(",")) == peers
        assert set(services[f"{short}-router"]["environment"]["TRIZONE_REGIONS"].split(",")) == set(regions.values())
    for name, service in services.items():
        assert all(volume.startswith((name[:3], "regions:")) for volume in service["volumes"])


def test_the_regions_draw_their_secret_once(tmp_path: Path) -> None:
    service = yaml.safe_load((ROOT / "deploy/compose.regions.yaml").read_text())["services"]["regions-secret"]

    def token_after_start(volume: str, given: str = "") -> str:
        (folder := tmp_path / volume).mkdir(exist_ok=True)
        command = [sys.executable, *service["entrypoint"][1:], *service["command"]]
        subprocess.run(command, cwd=folder, env={"REGIONS_TOKEN": given}, check=True)
        return read_settings(ReplicatorSettings, [f"{folder}/regions.toml"], CLUSTER_FILE).regions_token

    assert token_after_start("one") == token_after_start("one") != token_after_start("two")
    assert token_after_start("one", given := 'a "secret" of my own') == given


def test_no_secret_has_a_public_default() -> None:
    for file in (ROOT / "deploy").glob("compose*.yaml"):
        assert not re.findall(r"(?:TOKEN|PASSWORD|SECRET|KEY)\w*:-[^}$]", file.read_text()), file.name
