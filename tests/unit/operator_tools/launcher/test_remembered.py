"""Which settings a start takes from its data directory."""

import re
import shutil
import stat
import tomllib
from types import SimpleNamespace

import pytest

from trizone.errors import CommandError
from trizone.operator_tools.launcher.launcher import Launcher, load_or_bootstrap
from trizone.operator_tools.launcher.options import UpOptions
from trizone.operator_tools.launcher.remembered import describe_taken, keep_current, with_remembered
from trizone.toolkit.local.data_directory import DataDirectory

ACCOUNT = "123456789012"


def start(data, unset=(), **settings):
    """Do what a successful start does to the directory, without processes. Return its options."""
    options = with_remembered(UpOptions(data, settings=settings, unset=unset), data, data)
    (directory := DataDirectory(data)).lock()
    try:
        socket = SimpleNamespace(getsockname=lambda: ("127.0.0.1", 8000))
        Launcher(directory, load_or_bootstrap(directory, options), options, socket)
        keep_current(options, data, directory)
    finally:
        directory.unlock()
    return options


def test_a_setting_stays_until_it_is_changed_or_unset(tmp_path):
    start(tmp_path, stream_retention="172800", log_level="debug")
    assert start(tmp_path, log_level="error").settings == {"stream_retention": "172800", "log_level": "error"}
    assert start(tmp_path, unset=["log_level"]).settings == {"stream_retention": "172800"}
    assert start(tmp_path).settings == {"stream_retention": "172800"}


def test_a_secret_is_kept_private_and_not_printed(tmp_path):
    start(tmp_path, s3_access_key_id="key", s3_secret_access_key="1234567", stream_retention="172800")
    line = describe_taken(start(tmp_path), tmp_path)
    assert "s3_secret_access_key, stream_retention=172800." in line
    assert stat.S_IMODE((tmp_path / "settings.json").stat().st_mode) == 0o600


@pytest.mark.parametrize("is_older", [False, True])
def test_a_copy_does_not_use_an_archive_inside_its_original(tmp_path, is_older):
    start(data := tmp_path / "my data", archive=(data / "backups").as_uri())
    if is_older:
        (data / "settings.json").unlink()
    shutil.copytree(data, copy := tmp_path / "copy")
    assert start(copy).settings == {"archive": (copy / "backups").as_uri()}


@pytest.mark.parametrize("is_older", [False, True])
def test_a_copy_must_decide_on_shared_places_and_a_moved_directory_keeps_them(tmp_path, is_older):
    shared = {"archive": "file:///mnt/backups", "lambda_endpoint": "http://127.0.0.1:3001"}
    start(data := tmp_path / "data", log_level="debug", **shared)
    if is_older:
        (data / "settings.json").unlink()
    shutil.copytree(data, copy := tmp_path / "copy")
    with pytest.raises(CommandError, match="would use its archive and lambda_endpoint"):
        start(copy)
    start(copy, unset=list(shared))
    moved = data.rename(tmp_path / "moved")
    start(data)  # another cluster takes its place
    assert start(moved).settings == {"log_level": "debug", **shared}
    assert start(copy).settings == {"log_level": "debug"}


@pytest.mark.parametrize("content", ["", '{"log_levle": "info"}', "[]"])
def test_damaged_settings_can_be_deleted(tmp_path, content):
    start(tmp_path, log_level="debug")
    (tmp_path / "settings.json").write_text(content)
    with pytest.raises(CommandError, match=r"Correct .*settings.json, or delete it"):
        start(tmp_path)
    (tmp_path / "settings.json").unlink()
    assert start(tmp_path).settings == {"log_level": "debug"}


def test_the_key_file_of_the_environment_is_remembered(tmp_path, monkeypatch):
    monkeypatch.setenv("TRIZONE_KEY_FILE", str(tmp_path / "key"))
    start(tmp_path / "data")
    monkeypatch.delenv("TRIZONE_KEY_FILE")
    assert start(tmp_path / "data").key_file == tmp_path / "key"


def test_an_older_directory_keeps_its_protection(tmp_path):
    (key := tmp_path / "trizone/access-keys.key").parent.mkdir()
    key.touch()
    files = {"key_file": str(key), "https_certificate": "/unmounted/a.pem", "https_key": "/unmounted/a-key.pem"}
    start(data := tmp_path / "data", auth="enforce", **files)
    (data / "settings.json").unlink()
    assert with_remembered(UpOptions(data), data, data).settings == {"auth": "enforce", **files}


@pytest.mark.parametrize(("leaders", "is_delayed"), [("spread", False), ("gathered", True)])
def test_remembered_leaders_decide_the_delay_of_the_second_follower(tmp_path, leaders, is_delayed):
    start(tmp_path, leaders=leaders)
    start(tmp_path)
    node = tomllib.loads((tmp_path / "config/us-east-1a-1.toml").read_text())
    assert bool(node.get("second_follower_delay")) == is_delayed


def test_an_older_directory_gives_only_the_values_that_were_chosen(tmp_path):
    chosen = {"account_id": ACCOUNT, "archive": "file:///mnt/backups", "partitions_per_table": "7"}
    start(tmp_path, **chosen)
    (tmp_path / "settings.json").unlink()
    router = tmp_path / "config/router-1.toml"
    router.write_text(router.read_text().replace('"refuse"', '"off"') + "strict = true\n")
    admin = tmp_path / "config/auto-admin.toml"
    admin.write_text(re.sub(r"(?m)^feature_level_max.*$", "", admin.read_text()) + "feature_level_max = 44\n")
    assert start(tmp_path).settings == chosen


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"unset": ["account_id"]}, f"keep account_id={ACCOUNT}"),
        ({"account_id": "2" * 12}, f"keep account_id={ACCOUNT}"),
        ({"unset": ["log_levle"]}, "stands for no setting.*log_level"),
        ({"unset": ["log_level"], "log_level": "info"}, "Either set log_level or unset it"),
        ({"log_level": "loud"}, "log_level has a wrong value"),
    ],
)
def test_a_refused_start_changes_no_setting(tmp_path, options, said):
    start(tmp_path, account_id=ACCOUNT)
    with pytest.raises(CommandError, match=said):
        start(tmp_path, **options)
    assert start(tmp_path).settings == {"account_id": ACCOUNT}
