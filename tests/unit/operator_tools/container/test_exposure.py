"""With a data volume, the image starts only once its user has chosen a mode of authentication."""

import os
from pathlib import Path

import pytest

from trizone.__main__ import main
from trizone.cli import up
from trizone.cluster.runtime import image
from trizone.toolkit.local.data_directory import ClusterFile, DataDirectory


@pytest.fixture
def starts(tmp_path, monkeypatch):
    """Return whether the image gets as far as starting a cluster, with a volume at its working directory."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(image, "is_image", lambda: True)
    monkeypatch.setattr(os.path, "ismount", lambda path: Path(path) == tmp_path)
    monkeypatch.setattr(up, "_run", lambda *_: 0)
    return lambda *options: main(["container", "--port=0", *options]) == 0


def test_the_refusal_names_the_variable_and_changes_no_file(starts, tmp_path, capsys, monkeypatch):
    assert not starts()
    assert "set TRIZONE_AUTH" in capsys.readouterr().err
    assert not list(tmp_path.iterdir())
    monkeypatch.setenv("TRIZONE_AUTH", "off")
    assert starts()


@pytest.mark.parametrize("option", ["--auth=off", "--set=auth=off", "--ephemeral", "--single-process", "--data=/no"])
def test_a_choice_or_a_start_without_a_volume_is_enough(starts, option):
    assert starts(option)


@pytest.mark.parametrize("command", [image.IMITATES, image.IMITATES_SHARED])
def test_the_command_of_dynamodb_local_needs_no_choice(starts, monkeypatch, command):
    monkeypatch.setenv(image.START_VARIABLE, command)
    assert starts("--data=trizone")


@pytest.mark.parametrize("folder", ["data", "data/eu-west-1"])
@pytest.mark.parametrize("auth", ["off", "warn", "enforce"])
def test_only_a_cluster_that_remembers_to_enforce_needs_no_choice(starts, tmp_path, folder, auth):
    (tmp_path / folder).mkdir(parents=True)
    DataDirectory(tmp_path / folder).write_cluster(ClusterFile("c", "us-east-1", ["a"], 1, auth=auth))
    assert starts() == (auth == "enforce")
