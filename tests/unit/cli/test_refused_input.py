"""Wrong settings, split keys, scenario files and archives get an error that names the cause."""

from pathlib import Path

import pytest

from tests.support.simulated.objects import MemoryObjectStore
from trizone import Cluster
from trizone.__main__ import main
from trizone.cli.cluster_backups.backup_commands import print_backups
from trizone.cli.user import read_policy
from trizone.cluster.archive.catalog_copy import CATALOGS, copy_of
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.split_keys import cut_at
from trizone.cluster.runtime.text_files import TextError, parse_toml
from trizone.cluster.settings import AutoAdminSettings, SettingsError, check_settings
from trizone.data_tools.loading.schema import read_schema, schema_with_keys
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.operator_tools.backup.copies import cluster_backups
from trizone.scenario.definition import read_scenario


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("archive", "/mnt/backups", "expected file:///folder"),
        ("archive", "s3://backups", "needs s3_endpoint"),
        ("archive", "file:///mnt/backups\r", "control character"),
        ("archive", "file:///a%00b", "control character"),
        ("s3_access_key_id", "key", "go together"),
        ("s3_endpoint", "http://127.0.0.1:83333", "wrong host or port"),
        ("s3_endpoint", "http://[::1", "wrong host or port"),
        ("s3_endpoint", "http://:8333", "wrong host or port"),
    ],
)
def test_wrong_storage_settings_are_refused_before_the_start(name, value, message):
    with pytest.raises(ValueError, match=message):
        Cluster(settings={name: value})


def test_a_limit_must_fit_64_bits():
    with pytest.raises(SettingsError, match="partition_write_units can be at most"):
        check_settings(AutoAdminSettings(cluster_id="c", data="d", listen="h:1", partition_write_units=10**400))


@pytest.mark.parametrize("value", [True, ["a"], {"S": {"S": "a"}}])
def test_a_split_key_must_be_a_scalar(value):
    with pytest.raises(ApiError, match="needs a value of type S"):
        cut_at(schema_with_keys({"id": "S"}).table, {"id": value})


@pytest.mark.parametrize("character", "9[")
def test_a_scenario_beyond_the_limits_of_the_toml_parser_is_invalid(character, tmp_path, capsys):
    (tmp_path / "a.toml").write_text("seconds = " + character * 5000)
    assert main(["scenario", "run", str(tmp_path / "a.toml"), "--", "true"]) == 2
    assert "not a valid scenario" in capsys.readouterr().err


def test_a_report_under_a_file_is_refused_before_the_run(tmp_path, capsys):
    (tmp_path / "file").touch()
    assert main(["scenario", "run", "bad-day", "--report", str(tmp_path / "file/a.html"), "--", "true"]) == 2
    assert "name another file" in capsys.readouterr().err


async def test_a_stray_file_hides_no_cluster_backup(capsys):
    store = MemoryObjectStore()
    store.objects = {CATALOGS + "Thumbs.db": b"x", CATALOGS + "nightly": encode_document(copy_of(Topology(), 0))}
    print_backups(await cluster_backups(store))
    listed, warned = capsys.readouterr()
    assert "nightly" in listed
    assert "Thumbs.db: skipped" in warned


def test_a_report_does_not_replace_the_program(tmp_path, capsys):
    (program := tmp_path / "app.py").write_text("pass")
    assert main(["scenario", "run", "bad-day", "--report", str(program), "--", "python", str(program)]) == 2
    assert "name another file" in capsys.readouterr().err


@pytest.mark.parametrize("read", [read_scenario, read_policy, lambda name: read_schema(Path(name))])
def test_a_huge_or_deeply_nested_file_is_refused(tmp_path, read):
    with (path := tmp_path / "file").open("wb") as file:
        file.truncate(1 << 36)
    with pytest.raises((CommandError, OSError), match="larger than 4 MB"):
        read(str(path))
    path.write_text("[" * 100_000)
    with pytest.raises(CommandError):
        read(str(path))


@pytest.mark.parametrize("frame", ["%s = 1", "[%s]", "[[%s]]", "a = {%s = 1}", "b = '''x''''\n%s = 1"])
@pytest.mark.parametrize("part", ["a", ' "=" ', "'#'"])
def test_a_toml_key_of_many_parts_is_refused(frame, part):
    assert parse_toml((frame % ".".join([part] * 100)).encode())
    with pytest.raises(TextError, match="more than 100 parts"):
        parse_toml((frame % ".".join([part] * 101)).encode())


@pytest.mark.parametrize("frame", ['a = "\\"%s"', "a = '%s'", 'a = """\n"%s"""', "a = '''\n'%s'''", "a = 1 # %s"])
def test_dots_outside_of_toml_keys_do_not_count(frame):
    assert parse_toml((frame % ("." * 200) + "\nb = [" + "1.5, " * 200 + "]").encode())
