"""The drill's verdicts, its Compose file and its refusals."""

import os
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from tools.drill.__main__ import main
from tools.drill.commands import try_lock
from tools.drill.containers import ContainerDeployment, docker_problem
from tools.drill.deployment import REGIONS
from tools.drill.machine import MachineTooBusyError, MachineWatch
from tools.drill.project import DEPLOY, DrillProject
from tools.drill.verdicts import calm_problem, last_writer_check, rebuild_check
from trizone.errors import UnreachableError
from trizone.scenario.traffic import TrafficInterval
from trizone.toolkit.client.sickness_status import NodeShortage
from trizone.toolkit.client.status_model import PartitionStatus, ReplicaStatus, Status

APART = {"us": {"a": "us"}, "eu": {"a": "eu"}}
AGREED = {"us": {"a": "eu"}, "eu": {"a": "eu"}}


@pytest.fixture
def install_docker(tmp_path, monkeypatch):
    """Leaves no program on the PATH, until it is called with a shell script that acts as docker."""
    monkeypatch.setenv("PATH", str(tmp_path))

    def install(script):
        (tmp_path / "docker").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "docker").chmod(0o755)

    return install


@pytest.mark.parametrize(
    ("snapshots", "passed"),
    [([(1, 40)], True), ([], False), ([(11, 40)], False), ([(1, 50)], False), ([(1, 40), (1, 50)], False)],
)
def test_a_rebuild_needs_a_snapshot_and_entries_after_it(snapshots, passed):
    replicas = (ReplicaStatus("other", "b", "leader", 99, 99), ReplicaStatus("new", "a", "follower", 50, 50))
    log = "\n".join(f"partition {id_} is at position {position} by a snapshot" for id_, position in snapshots)
    assert rebuild_check("new", log, PartitionStatus("t", 1, ("", ""), 1, "other", replicas)).passed is passed


@pytest.mark.parametrize(
    ("apart", "joined", "result"),
    [
        (APART, AGREED, "passed"),
        (APART, APART, "failed"),
        (APART, {"us": {"a": "us"}, "eu": {"a": "us"}}, "failed"),
        (APART, AGREED | {"us": {}}, "failed"),
        (APART, AGREED | {"us": {"a": "eu", "deleted": "us"}}, "failed"),
        (AGREED, AGREED, "undecided"),
    ],
)
def test_the_last_writer_must_win_in_regions_that_were_apart(apart, joined, result):
    assert last_writer_check({"a": "eu"}, apart, joined).result == result


@pytest.mark.parametrize(
    ("traffic", "problem"),
    [
        (TrafficInterval(400, errors=1, longest_s=2), ""),
        (TrafficInterval(400, longest_s=6), "a call took 6.0 s"),
        (TrafficInterval(400, errors=40), "40 of 400 requests failed"),
        (TrafficInterval(), "only 0 requests were answered in 8 s"),
    ],
)
def test_the_calm_phase_tolerates_a_slow_machine_but_no_stalled_one(traffic, problem):
    assert calm_problem(traffic, 8) == problem


def test_a_lasting_silence_stops_the_drill_with_the_shortage_seen_before():
    shortages = NodeShortage("a", "memory", "pages", ""), NodeShortage("b", "cpu", "it waits", "")
    silence = UnreachableError("no answer")
    machine = MachineWatch(Mock(side_effect=[silence, Status("", (), (), shortages=shortages), silence, silence]))
    for _ in range(3):
        machine.observe()
        machine.require_calm()
    machine.observe()
    with pytest.raises(MachineTooBusyError, match=r"too busy.*router does not answer.*1 node \(b: it waits\)"):
        machine.require_calm()


def test_containers_get_no_rights_no_fixed_port_and_only_settings_from_the_host():
    for service in DrillProject("own", REGIONS).compose_file(DEPLOY / "made.yml")["services"].values():
        assert (service["cap_drop"], service["read_only"], service["restart"]) == (["ALL"], True, "no")
        assert service["image"].startswith(("own", "prom/", "grafana/"))
        assert all(port.startswith("127.0.0.1::") for port in service.get("ports", ()))
        for mount in service["volumes"]:
            assert mount[0].isalpha() if isinstance(mount, str) else Path(mount["source"]).is_relative_to(DEPLOY)


def test_the_ordinary_files_keep_faults_off():
    assert not [path for path in DEPLOY.glob("compose*.yaml") if "TRIZONE_FAULTS" in path.read_text()]


def test_grafana_gets_the_users_password_or_a_random_one():
    *shell, script = yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"]["grafana"]["entrypoint"]
    name = "GF_SECURITY_ADMIN_PASSWORD"
    command = [*shell, script.replace("$$", "$").replace("/run.sh", f"printenv {name}")]
    own, first, second = (subprocess.check_output(command, env=os.environ | {name: each}) for each in ("a $b", "", ""))
    assert own == b"a $b\n"
    assert first != second


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        (None, "Docker is not installed"),
        ('test "$1" != compose', "Docker has no Compose plugin"),
        ('test "$1" = compose', "No Docker engine answers"),
        ("true", ""),
    ],
)
def test_it_says_which_part_of_docker_is_missing(install_docker, script, problem):
    if script:
        install_docker(script)
    assert docker_problem() == problem


@pytest.mark.parametrize(
    ("script", "said"),
    [("echo no image >&2; false", "does not run: no image"), ('echo id; test "$1" != port', "did not start; see")],
)
def test_a_dashboard_that_fails_is_reported_in_place_of_its_address(install_docker, tmp_path, script, said):
    install_docker(script)
    assert ContainerDeployment(tmp_path).start_dashboards()["Grafana"].startswith(said)


@pytest.mark.usefixtures("install_docker")
@pytest.mark.parametrize("options", [[], ["--stop"]])
def test_a_running_drill_is_left_alone(tmp_path, capsys, options):
    (tmp_path / "drill-cluster").mkdir()
    with (tmp_path / "drill.lock").open("a") as lock:
        assert try_lock(lock)
        assert main([f"--folder={tmp_path}", *options]) == 2
    assert "Another drill is running" in capsys.readouterr().err
    assert (tmp_path / "drill-cluster").exists()


@pytest.mark.usefixtures("install_docker")
def test_containers_that_cannot_be_removed_are_reported(tmp_path, capsys):
    ContainerDeployment(tmp_path).file.touch()
    assert main([f"--folder={tmp_path}", "--stop"]) == 2
    assert "try again when Docker works" in capsys.readouterr().err


@pytest.mark.usefixtures("install_docker")
@pytest.mark.parametrize(("options", "code"), [([], 2), (["--stop"], 0)])
def test_a_users_folder_with_the_name_of_the_drills_is_kept(tmp_path, options, code):
    (theirs := tmp_path / "drill-cluster" / "nodes").mkdir(parents=True)
    assert [main([f"--folder={tmp_path}", *options]) for _ in range(2)] == [code, code]
    assert theirs.exists()


@pytest.mark.usefixtures("install_docker")
def test_the_data_of_a_start_that_failed_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr("sys.executable", "missing")
    assert main([f"--folder={tmp_path}"]) == 2
    (tmp_path / "drill-cluster").mkdir()
    assert main([f"--folder={tmp_path}", "--stop"]) == 0
    assert [each.name for each in tmp_path.iterdir()] == ["drill.lock"]
