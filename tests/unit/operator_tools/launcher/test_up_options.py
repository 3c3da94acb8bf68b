"""What `trizone up` checks before it writes anything or opens a port, and what it prints when it is ready."""

import shlex
import shutil
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from trizone.cluster.runtime.image import MARKER, START_VARIABLE, image_start
from trizone.errors import CommandError
from trizone.operator_tools.launcher.greeting import Started, greeting
from trizone.operator_tools.launcher.options import UpOptions, check_options
from trizone.operator_tools.launcher.regions import region_ports
from trizone.toolkit.local.data_directory import ClusterFile, DataDirectory


def refusal(*folders, **options):
    try:
        check_options(UpOptions(folders[0], **options), folders)
    except CommandError as error:
        return str(error)
    return ""


@pytest.mark.parametrize("options", [{}, {"auth": "warn"}, {"auth": "enforce", "settings": {"auth": "warn"}}])
def test_only_loopback_is_served_unless_authentication_is_enforced(tmp_path, options):
    assert "needs --auth enforce" in refusal(tmp_path, host="0.0.0.0", **options)
    assert not refusal(tmp_path, host="127.0.0.2", **options)


def test_the_authentication_that_a_cluster_remembers_counts(tmp_path):
    DataDirectory(tmp_path).write_cluster(ClusterFile("c", "us-east-1", ["a"], 1, auth="enforce"))
    assert not refusal(tmp_path, host="0.0.0.0")
    assert refusal(tmp_path, host="0.0.0.0", auth="off")
    assert refusal(tmp_path, tmp_path / "new region", host="0.0.0.0")


def test_the_exception_for_the_image_needs_both_the_image_and_its_start_command(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert not image_start({START_VARIABLE: "1"})
    (tmp_path / MARKER).touch()
    assert not image_start({})
    assert image_start({START_VARIABLE: "1"})


@pytest.mark.parametrize("name", ["listen", "own_listen", "metrics_listen", "data", "name", "zone"])
def test_set_refuses_settings_of_a_single_process(tmp_path, name):
    assert f"{name} is a setting of a single process" in refusal(tmp_path, settings={name: "127.0.0.1:1"})


def test_only_a_first_start_needs_room(tmp_path, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=130 << 20))
    assert not refusal(tmp_path)
    assert "6 storage nodes needs 176 MiB" in refusal(tmp_path, nodes_per_zone=2)
    assert "needs 144 MiB" in refusal(tmp_path, auto_admins=3)
    assert "has 130 MiB free" in refusal(tmp_path / "east", tmp_path / "west")
    assert not refusal(tmp_path, nodes_per_zone=2, settings={"log_segment_bytes": "1048576"})
    (tmp_path / "nodes").mkdir()
    assert not refusal(tmp_path, nodes_per_zone=2)


def test_printed_commands_are_quoted():
    data = Path("/Ada's $data; x")
    started = Started("us-east-1", "https://127.0.0.1:1", data, 3, True, data / "certs")
    lines = greeting(started, UpOptions(data, detach=True)).splitlines()
    assert [shlex.split(line)[-1] for line in lines if "--data" in line] == [str(data)] * 4
    assert [shlex.split(line)[1] for line in lines if "BUNDLE" in line] == [f"AWS_CA_BUNDLE={data}/certs/ca.pem"]
    assert "`trizone manual clients#trusting-the-clusters-authority`" in lines


@pytest.mark.parametrize("has_other_files", [False, True])
def test_the_folder_of_regions_is_hidden_from_git_unless_it_has_other_files(tmp_path, has_other_files):
    if has_other_files:
        (tmp_path / "main.py").touch()
    region_ports(tmp_path, ["us-east-1", "eu-west-1"], 0)
    assert (tmp_path / ".gitignore").exists() != has_other_files
