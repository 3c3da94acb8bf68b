"""Unusual arguments, variables and settings work or get an error that names the cause."""

import os
import sys
from types import SimpleNamespace

import pytest

from trizone.__main__ import main
from trizone.cluster.configuration import parse_settings
from trizone.cluster.settings import RouterSettings, SettingsError
from trizone.errors import CommandError, SetupError
from trizone.operator_tools.launcher.logs import show_logs
from trizone.operator_tools.launcher.options import UpOptions, check_options
from trizone.operator_tools.launcher.overrides import overridden
from trizone.operator_tools.launcher.regions import region_ports
from trizone.toolkit.client.dynamo_client import signing_key_in
from trizone.toolkit.local.data_directory import DataDirectory
from trizone.toolkit.terminal.arguments import Parser

KEYS = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "t", "AWS_REGION": "r"}


def test_credentials_from_a_windows_file_give_the_same_signature(monkeypatch):
    monkeypatch.setattr("trizone.toolkit.client.dynamo_client.time", SimpleNamespace(time=lambda: 1e9))
    from_windows = {name: value + "\r" for name, value in KEYS.items()}
    assert signing_key_in(from_windows) == signing_key_in(KEYS) is not None


def test_typographic_quotes_around_a_key_are_named():
    with pytest.raises(SetupError, match="AWS_ACCESS_KEY_ID cannot contain '“'"):
        signing_key_in(KEYS | {"AWS_ACCESS_KEY_ID": "“key”"})


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (b'listen = "127.0.0.1:80000"', "listen names port 80000"),
        (b'seeds = ["a:65535", "b:65536"]', "seeds names port 65536"),
        (b"account_id = 123456789012", "account_id: .* Put it in quotes"),
    ],
)
def test_mistyped_settings(line, error):
    with pytest.raises(SettingsError, match=error):
        parse_settings(RouterSettings, b'cluster_id = "c"\n' + line, "router.toml")


def test_set_refuses_infinity():
    with pytest.raises(CommandError, match=r"retry_seconds .* finite"):
        overridden(RouterSettings(cluster_id="c"), {"retry_seconds": "inf"})


def test_a_folder_name_in_latin_1_is_refused(tmp_path):
    folder = tmp_path / os.fsdecode(b"caf\xe9")
    with pytest.raises(CommandError, match="is not UTF-8"):
        check_options(UpOptions(folder), [folder])


def test_a_file_is_no_data_directory(capsys):
    assert main(["logs", "--data", __file__]) == 2
    assert "There is no cluster in" in capsys.readouterr().err


def test_regions_are_found_from_inside_one(tmp_path, monkeypatch, capsys):
    region_ports(tmp_path, ["east", "west"], 0)
    (tmp_path / "east").mkdir()
    monkeypatch.chdir(tmp_path / "east")
    assert main(["regions", "status", "--data", "."]) == 1
    assert f"The regions in {tmp_path} are not running" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "shown"), [("east", ["east/easta-1", "east/router-1"]), ("west/router", ["west/router-1"])]
)
def test_logs_are_chosen_by_region(tmp_path, capsys, name, shown):
    regions = [DataDirectory(tmp_path / region) for region in ("east", "west")]
    for region in regions:
        region.logs.mkdir(parents=True)
        for process in ("router-1", f"{region.path.name}a-1"):
            (region.logs / f"{process}.log").write_text("line\n")
    show_logs(regions, [name], 10, follow=False)
    assert capsys.readouterr().out.split()[::2] == shown


def test_an_empty_command_line_gets_the_whole_parser_which_the_releases_checks_read(monkeypatch):
    parsed, parse = [], Parser.parse_args
    monkeypatch.setattr(
        Parser, "parse_args", lambda top, _: parsed.append(parse(top, ["router", "--config", "a.toml"])) or sys.exit()
    )
    with pytest.raises(SystemExit):
        main([])
    assert [each.config for each in parsed] == [["a.toml"]]
