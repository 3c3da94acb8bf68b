"""Settings files."""

import json
from functools import partial
from pathlib import Path
from typing import get_origin, get_type_hints

import pytest

from trizone.cluster.configuration import parse_settings, read_settings, with_values
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    SettingsError,
    StorageNodeSettings,
    check_settings,
    format_settings,
)

NODE = b'cluster_id = "c"\nname = "n1"\nzone = "a"\ndata = "d"\n'


def test_a_file_is_read(tmp_path: Path) -> None:
    path = tmp_path / "node.toml"
    path.write_bytes(
        NODE + b'auto_admins = ["127.0.0.1:7000"]\nlease = 1\nelection_timeout_min = 1.5\nelection_timeout_max = 2\n'
    )
    settings = read_settings(StorageNodeSettings, [str(path)], {})
    assert settings.auto_admins == ("127.0.0.1:7000",)
    assert settings.lease == 1.0
    assert settings.region == "us-east-1"


@pytest.mark.parametrize(
    "settings",
    [
        StorageNodeSettings(cluster_id="c", name='quo"te', zone="zürich\t", data="a\\b", auto_admins=("h:1", "h:2")),
        AutoAdminSettings(cluster_id="c", data="d", partitions_per_table=7, leaders="gathered"),
        RouterSettings(cluster_id="c", seeds=("127.0.0.1:1",)),
    ],
)
def test_formatted_settings_are_read_back(settings: StorageNodeSettings | AutoAdminSettings | RouterSettings) -> None:
    assert parse_settings(type(settings), format_settings(settings), "f") == settings


@pytest.mark.parametrize(
    ("content", "sentence"),
    [
        (NODE + b"colour = 1", "f has a setting that does not exist: colour."),
        (b'cluster_id = "c"\nname = "n1"\nzone = "a"', "f lacks the setting data."),
        (NODE + b'lease = "long"', "f has a wrong value for lease: expected float, got str."),
        (NODE + b"lease = -1", "f has a wrong value for lease: expected float > 0.0."),
        (
            NODE + b"lease = 0.8",
            "beat_interval must be shorter than lease, and lease shorter than election_timeout_min.",
        ),
        (NODE + b'join_token = "short"', "join_token is too short: it has at least 16 characters."),
        (
            NODE + b'tls_certificate = "c"\ntls_key = "k"',
            "tls_certificate, tls_key and tls_authorities go together, and tls_authorities is missing.",
        ),
        (
            NODE + b"log_segment_bytes = 65536",
            "log_segment_bytes must be at least 1048576 and a multiple of 4096.",
        ),
        (
            NODE + b"log_segment_bytes = 5000000",
            "log_segment_bytes must be at least 1048576 and a multiple of 4096.",
        ),
        (NODE + b"election_timeout_max = 0.7", "election_timeout_min must be shorter than election_timeout_max."),
    ],
)
def test_a_mistake_is_told_in_one_sentence(content: bytes, sentence: str) -> None:
    with pytest.raises(SettingsError) as caught:
        parse_settings(StorageNodeSettings, content, "f")
    assert str(caught.value) == sentence


@pytest.mark.parametrize("peers", [["b:1"], ["b:1", "b:1"], ["b:1", "a:1"], ["b:1", "c:1", "d:1"]])
def test_auto_admin_has_one_member_or_three(peers: list[str]) -> None:
    with pytest.raises(SettingsError, match=r"^peers names the other two members of auto-admin, or nobody .*\.$"):
        check_settings(AutoAdminSettings(cluster_id="c", data="d", listen="a:1", peers=tuple(peers)))


def test_auto_admins_peers_may_name_all_of_its_members() -> None:
    settings = AutoAdminSettings(
        cluster_id="c", data="d", join_token="t" * 16, listen="b:1", peers=("a:1", "b:1", "c:1")
    )
    check_settings(settings)
    assert settings.others == ("a:1", "c:1")


def test_text_that_is_no_toml_and_a_missing_file() -> None:
    with pytest.raises(SettingsError, match=r"^f is not a TOML file: .*\.$"):
        parse_settings(AutoAdminSettings, b"= 1", "f")
    with pytest.raises(SettingsError, match=r"^f is not a TOML file: .*\.$"):
        parse_settings(AutoAdminSettings, b"\xff", "f")
    with pytest.raises(SettingsError, match=r"^Cannot read the settings file nowhere/x: No such file or directory\.$"):
        read_settings(AutoAdminSettings, ["nowhere/x"], {})


def test_defaults_fit_together() -> None:
    check_settings(StorageNodeSettings(cluster_id="c", name="n", zone="z", data="d"))


def test_later_files_win_and_the_environment_wins_over_all(tmp_path: Path) -> None:
    (tmp_path / "cluster.toml").write_bytes(b'cluster_id = "c"\nregion = "eu-central-1"\nlog_level = "error"\n')
    (tmp_path / "node.toml").write_bytes(b'name = "n1"\nzone = "a"\ndata = "d"\nlog_level = "warning"\n')
    paths = [str(tmp_path / "cluster.toml"), str(tmp_path / "node.toml")]
    environment = {
        "HOME": "/",
        "TRIZONE_NAME": "n2",
        "TRIZONE_LEASE": "0.5",
        "TRIZONE_DATA_SLOTS": "true",
        "TRIZONE_AUTO_ADMINS": "one:7000, two:7000",
        "TRIZONE_SEEDS": "a:1",  # a router's
        "TRIZONE_PARENT": "12",
        "TRIZONE_ROUTER_PORT": "tcp://10.0.0.1:8000",
        "TRIZONE_ROUTER_PORT_8000_TCP_ADDR": "10.0.0.1",
        "TRIZONE_ROUTER_SERVICE_HOST": "10.0.0.1",
    }
    assert read_settings(StorageNodeSettings, paths, environment) == StorageNodeSettings(
        cluster_id="c",
        region="eu-central-1",
        name="n2",
        zone="a",
        data="d",
        data_slots=True,
        lease=0.5,
        auto_admins=("one:7000", "two:7000"),
        log_level="warning",
    )


def test_the_environment_alone_is_enough() -> None:
    environment = {"TRIZONE_CLUSTER_ID": "c", "TRIZONE_DATA": "d"}
    assert read_settings(AutoAdminSettings, [], environment) == AutoAdminSettings(cluster_id="c", data="d")


@pytest.mark.parametrize(
    ("environment", "sentence"),
    [
        ({}, "The setting cluster_id is missing: give it in a file with --config, or as TRIZONE_CLUSTER_ID."),
        ({"TRIZONE_COLOUR": "1"}, "The environment variable TRIZONE_COLOUR stands for no setting."),
        (
            {"TRIZONE_LEASE": "long"},
            "The environment variable TRIZONE_LEASE has a wrong value: expected float, got str.",
        ),
        ({"TRIZONE_FAULTS": "true"}, "The environment variable TRIZONE_FAULTS has a wrong value: expected off or on."),
        (
            {"TRIZONE_EPHEMERAL": "yes"},
            "The environment variable TRIZONE_EPHEMERAL has a wrong value: expected true or false.",
        ),
        (
            {"TRIZONE_CLUSTER_ID": "c", "TRIZONE_AUTO_ADMINS": "one"},
            "The environment variable TRIZONE_AUTO_ADMINS has a wrong value: expected host:port.",
        ),
    ],
)
def test_a_mistake_in_the_environment_is_told_in_one_sentence(environment: dict[str, str], sentence: str) -> None:
    complete = {"TRIZONE_NAME": "n", "TRIZONE_ZONE": "z", "TRIZONE_DATA": "d"}
    with pytest.raises(SettingsError) as caught:
        read_settings(StorageNodeSettings, [], {**complete, **environment} if environment else {})
    assert str(caught.value) == sentence


def test_a_file_that_lacks_something_is_named_with_the_others(tmp_path: Path) -> None:
    for name in ("a", "b"):
        (tmp_path / name).write_bytes(b'cluster_id = "c"\n')
    with pytest.raises(SettingsError) as caught:
        read_settings(AutoAdminSettings, [str(tmp_path / "a"), str(tmp_path / "b")], {})
    assert str(caught.value) == f"{tmp_path}/a and {tmp_path}/b lack the setting data."


def test_no_sentence_shows_a_regular_expression() -> None:
    for kind in (StorageNodeSettings, AutoAdminSettings, RouterSettings, ReplicatorSettings):
        for name, hint in get_type_hints(kind, include_extras=True).items():
            if "pattern=" in repr(hint):
                wrong = [" "] if get_origin(hint) is tuple else " "
                with pytest.raises(SettingsError) as caught:
                    parse_settings(kind, f"{name} = {json.dumps(wrong)}".encode(), "f")
                assert str(caught.value).startswith(f"f has a wrong value for {name}: expected ")
                assert "regex" not in str(caught.value)


@pytest.mark.parametrize("kind", ["throttled_table", "provisioned_table"])
def test_the_partitions_of_a_new_table_are_bounded(kind: str) -> None:
    content = f'cluster_id = "c"\ndata = "d"\npartitions_per_{kind} = 1000000'
    with pytest.raises(SettingsError, match=rf"partitions_per_{kind}.*10,?000\b"):
        parse_settings(AutoAdminSettings, content.encode(), "f")


@pytest.mark.parametrize(
    ("values", "limits_idle"),
    [
        ({}, False),
        ({"archive_bytes_per_second": "33554432"}, True),
        ({"archive_bytes_per_second": "1000"}, True),
        ({"archive_bytes_per_second": "1000", "archive_limits_idle": "false"}, False),
    ],
)
def test_a_given_archive_rate_limits_an_idle_cluster_even_if_it_is_the_default(values, limits_idle):
    least = 'cluster_id = "c"\ndata = "d"\n'
    own_file = least + "".join(f"{name} = {value}\n" for name, value in values.items())
    launchers_file = format_settings(with_values(parse_settings(AutoAdminSettings, least.encode(), "f"), values))
    for content in (own_file.encode(), launchers_file):
        assert parse_settings(AutoAdminSettings, content, "f").archive_limits_idle is limits_idle


@pytest.mark.parametrize("listen", ["0.0.0.0:7000", "192.0.2.1:7000", "node.example.com:7000"])
@pytest.mark.parametrize(
    "kind",
    [
        partial(StorageNodeSettings, name="n", zone="z", data="d"),
        partial(AutoAdminSettings, data="d"),
        partial(ReplicatorSettings, regions_token="r" * 16),
    ],
)
def test_an_internal_port_beyond_loopback_needs_a_token_or_a_certificate(kind, listen):
    with pytest.raises(SettingsError, match="the same secret join_token"):
        check_settings(kind(cluster_id="c", listen=listen))
    check_settings(kind(cluster_id="c", listen=listen, join_token="t" * 16))
    check_settings(kind(cluster_id="c", listen=listen, tls_certificate="c", tls_key="k", tls_authorities="a"))
    for local in ("127.0.0.2:7000", "localhost:7000"):
        check_settings(kind(cluster_id="c", listen=local))
