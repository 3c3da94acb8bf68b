"""`trizone up --encrypt` and its key file."""

import json
from pathlib import Path

import pytest

from tests.support.encrypted_tables import INACCESSIBLE, await_items, await_status, connect, create, described, files
from tests.support.launching import finished, running
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.errors import CommandError
from trizone.operator_tools.launcher.greeting import Started, greeting
from trizone.operator_tools.launcher.launcher import load_or_bootstrap
from trizone.operator_tools.launcher.options import UpOptions
from trizone.toolkit.local.data_directory import REGIONS_FILE, DataDirectory

KMS = {"kms_endpoint": "http://127.0.0.1:1"}  # never called


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))


def found(data, **options):
    data.mkdir(parents=True, exist_ok=True)
    return load_or_bootstrap(DataDirectory(data), UpOptions(data, **options))


def test_a_cluster_keeps_its_key_and_never_gets_another(tmp_path):
    first = found(data := tmp_path / "data", encrypt=True)
    assert found(data) == first
    moved, other = Path(first.encryption_key_file).rename(tmp_path / "moved"), tmp_path / "other"
    main(["key", "create", "--file", str(other)])
    before = files(tmp_path)
    for options, problem in [
        ({}, "is missing"),
        ({"encrypt": True, "nodes_per_zone": 2}, "is missing"),
        ({"encryption_key_file": tmp_path / "new"}, "is missing"),
        ({"encryption_key_file": other}, "is not the key file of the cluster.*a new data directory"),
    ]:
        with pytest.raises(CommandError, match=problem):
            found(data, **options)
    assert files(tmp_path) == before
    assert found(data, encryption_key_file=moved) == found(data)


@pytest.mark.parametrize("action", [["list"], ["create", "mine"], ["rotate"]])
def test_key_commands_refuse_another_file_in_the_place_of_the_clusters(tmp_path, capsys, action):
    path = Path(found(data := tmp_path / "data", encrypt=True).encryption_key_file)
    path.unlink()
    main(["key", "create", "--file", str(path)])
    before = path.read_bytes()
    assert main(["key", *action, "--data", str(data)]) == 2
    assert "is not the key file of this cluster" in capsys.readouterr().err
    assert path.read_bytes() == before


@pytest.mark.parametrize("action", [["create", "mine"], ["rotate"]])
def test_key_commands_refuse_an_outdated_copy(tmp_path, capsys, action):
    path = Path(found(data := tmp_path / "data", encrypt=True).encryption_key_file)
    outdated = path.read_bytes()
    assert main(["key", *action, "--data", str(data)]) == 0
    path.write_bytes(outdated)
    assert main(["key", *action, "--data", str(data)]) == 2
    assert "put its newest copy back" in capsys.readouterr().err
    assert path.read_bytes() == outdated


def test_a_region_refuses_a_copy_that_is_outdated_for_another_region(tmp_path, capsys):
    (root := tmp_path / "data").mkdir()
    (root / REGIONS_FILE).write_text("{}")
    for region in ("us-east-1", "us-west-2"):
        found(root / region, encryption_key_file=(path := tmp_path / "keys"), encrypt=True)
    outdated = path.read_bytes()
    assert main(["key", "rotate", "--data", str(root / "us-east-1")]) == 0
    path.write_bytes(outdated)
    assert main(["key", "rotate", "--data", str(root / "us-west-2")]) == 2
    assert "put its newest copy back" in capsys.readouterr().err


def test_the_key_file_is_not_put_where_it_is_stolen_or_lost_with_the_data(tmp_path):
    with pytest.raises(CommandError, match="must not lie in the data directory"):
        found(tmp_path, encryption_key_file=tmp_path / "keys")
    with pytest.raises(CommandError, match="lost with it"):
        found(tmp_path, encrypt=True, container=True)
    assert not files(tmp_path)


def test_regions_share_a_key_file(tmp_path):
    (data := tmp_path / "data").mkdir()
    (data / REGIONS_FILE).write_text("{}")
    assert len({found(data / name, encrypt=True).encryption_key_file for name in ("a", "b")}) == 1
    assert main(["key", "create", "mine", "--data", str(data)]) == 0


def test_a_later_region_is_encrypted_too_and_gets_no_fresh_key(tmp_path):
    (data := tmp_path / "data").mkdir()
    (data / REGIONS_FILE).write_text("{}")
    first = found(data / "a", encrypt=True)
    assert found(data / "b").encryption_key == first.encryption_key
    Path(first.encryption_key_file).unlink()
    with pytest.raises(CommandError, match="is missing"):
        found(data / "c", encrypt=True)


def test_a_named_key_file_that_is_new_is_announced(tmp_path, capsys):
    for is_new in (True, False):
        found(tmp_path / "data", encryption_key_file=tmp_path / "typo.keys")
        assert ("typo.keys did not exist" in capsys.readouterr().err) == is_new


def test_a_cluster_with_kms_never_starts_without_it(tmp_path, capsys):
    (root := tmp_path / "data").mkdir()
    (root / REGIONS_FILE).write_text("{}")
    first, before = found(data := root / "a", settings=KMS), files(tmp_path)
    for options in ({}, {"encrypt": True}, {"encryption_key_file": tmp_path / "keys"}):
        with pytest.raises(CommandError, match="needs --set kms_endpoint"):
            found(data, **options)
    with pytest.raises(CommandError, match="needs --set kms_endpoint"):
        found(root / "later")
    with pytest.raises(CommandError, match="Choose either"):
        found(data, encrypt=True, settings=KMS)
    assert (found(data, settings=KMS), files(tmp_path)) == (first, before)
    assert main(["key", "list", "--data", str(data)]) == 2
    advice = capsys.readouterr().err
    assert ("kms_endpoint" in advice, "--encrypt" in advice) == (True, False)


def test_a_kms_endpoint_that_cannot_apply_is_not_remembered(tmp_path):
    plain, with_file = found(tmp_path / "plain"), found(tmp_path / "file", encrypt=True)
    with pytest.raises(CommandError, match="kms_endpoint"):
        found(tmp_path / "plain", settings={"kms_endpoint": "no url"})
    found(tmp_path / "file", settings=KMS)
    assert (found(tmp_path / "plain"), found(tmp_path / "file")) == (plain, with_file)


@pytest.mark.parametrize("hides_keys", [False, True])
def test_the_greeting_tells_of_kms_and_of_what_stays_readable(tmp_path, hides_keys):
    started = Started("us-east-1", "http://127.0.0.1:1", tmp_path, 3, False, None, hides_keys=hides_keys)
    text = greeting(started, UpOptions(tmp_path, settings=KMS))
    assert "encrypted with the keys of kms_endpoint" in text
    assert ("their keys stay readable" in text) != hides_keys


@pytest.mark.slow
def test_an_existing_cluster_is_encrypted_and_a_made_up_key_locks_nothing(tmp_path):
    place = ("--data", str(tmp_path / "data"))
    options = (
        *place,
        "--port",
        "0",
        "--set",
        "log_segment_bytes=1048576",
        "--set",
        "log_keep_seconds=0.1",
        "--set",
        "key_check_interval=0.1",
    )
    with running(*options) as up:
        before = create(connect(up), "orders", "made-up")["SSEDescription"]
    with running(*options, "--encrypt") as up:
        client = connect(up)
        up.line_with("all data and backups are lost")
        word = "values-only" if "their keys stay readable" in up.line_with("The disk hides") else "on"
        eventually(lambda: json.loads(finished("tables", "--json", *place).stdout)[0]["encryption"] == word, timeout=60)
        assert finished("status", "--check", "--wait", "20", *place).returncode == 0
        await_items(client, "orders")
        assert described(client, "orders")["SSEDescription"] == before
        assert main(["key", "create", "mine", *place]) == 0
        create(client, "secrets", "alias/mine")
        assert main(["key", "disable", "mine", *place]) == 0
        await_status(client, "secrets", INACCESSIBLE)
        assert "secrets is locked" in finished("status", *place).stdout

    settings = tmp_path / "data" / "config" / "auto-admin.toml"
    main(["key", "create", "--file", str(tmp_path / "other")])
    for value, problem in (("", "need the setting encryption_key_file"), (tmp_path / "other", "lacks the key")):
        (tmp_path / "more.toml").write_text(f'encryption_key_file = "{value}"')
        ended = finished("autoadmin", "--config", str(settings), "--config", str(tmp_path / "more.toml"))
        assert (ended.returncode, problem in ended.stderr) == (2, True), ended.stderr
