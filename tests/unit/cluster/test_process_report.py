"""A process's report names its version, and no setting leaves it unless that setting is known to be harmless."""

import asyncio
import tomllib

import msgspec
import pytest

from tests.support.sources import ROOT
from trizone.cluster import process_report
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.process_report import METHODS, VERSION, ProcessReport, ProcessReporter
from trizone.cluster.security.access import ROLES, may_call, server_role
from trizone.cluster.settings import AutoAdminSettings, ReplicatorSettings, RouterSettings, StorageNodeSettings
from trizone.cluster.shown_settings import SHOWN_TEXTS, shown_settings

SECRETS = {
    *("join_token", "regions_token", "cache_secret_access_key"),
    *(
        f"{service}_{part}"
        for service in ("s3", "kms", "trigger", "dax")
        for part in ("access_key_id", "secret_access_key")
    ),
}


def report_of(settings, metrics=b"up 1\n"):
    async def read():
        return metrics

    answer = asyncio.run(ProcessReporter(settings, read).answer(b"mine"))
    return answer and msgspec.json.decode(answer, type=ProcessReport)


def test_each_setting_with_text_is_either_shown_or_a_known_secret():
    kinds = (StorageNodeSettings, AutoAdminSettings, RouterSettings, ReplicatorSettings, CacheSettings)
    fields = [field for kind in kinds for field in msgspec.structs.fields(kind)]
    texts = {field.name for field in fields if not isinstance(field.default, int | float)}
    assert texts - SECRETS == SHOWN_TEXTS, "list a new setting in shown_settings.py, or as a secret in this file"


@pytest.mark.parametrize(
    ("name", "value", "shown"),
    [
        ("join_token", "0123456789abcdef", "(hidden)"),
        ("join_token", "", ""),
        ("a_new_setting", "text", "(hidden)"),
        ("a_new_setting", ("one", "two"), ["(hidden)", "(hidden)"]),
        ("a_new_setting", {"password": "text"}, "(hidden)"),
        ("a_new_setting", 7, 7),
        ("a_new_setting", float("inf"), "inf"),
        ("tls_key", "/etc/trizone/node-key.pem", "/etc/trizone/node-key.pem"),
        ("page_origins", ("https://ada:p@ss@example.com",), ["https://(hidden)@example.com"]),
        ("archive", "file:///mnt/a@b", "file:///mnt/a@b"),
    ],
)
def test_only_harmless_values_are_shown(name, value, shown):
    assert shown_settings({name: value}) == {name: shown}


def test_a_report_has_the_settings_in_effect_without_their_secrets():
    report = report_of(RouterSettings(cluster_id="mine", join_token="0123456789abcdef", idle_seconds=7))
    assert (report.settings["join_token"], report.settings["idle_seconds"]) == ("(hidden)", 7)
    assert (report.metrics, report.are_metrics_cut) == ("up 1\n", False)


def test_another_cluster_gets_no_report():
    assert report_of(RouterSettings(cluster_id="other")) == b""


def test_too_many_metrics_are_cut_at_a_line(monkeypatch):
    monkeypatch.setattr(process_report, "METRICS_BYTES_MAX", 10)
    report = report_of(RouterSettings(cluster_id="mine"), b"a 1\nb 2\nc 3\n")
    assert (report.metrics, report.are_metrics_cut) == ("a 1\nb 2\n", True)


def test_only_operators_and_routers_may_ask():
    for role, method in METHODS.items():
        assert server_role(method) == role
        assert {caller for caller in ROLES if may_call(caller, method)} == {"operator", "router"}


def test_the_version_is_the_packages():
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == VERSION
