"""`trizone up --set NAME=VALUE`: for all processes that have the setting."""

from types import SimpleNamespace

import pytest

from trizone.cluster.settings import RouterSettings, StorageNodeSettings
from trizone.errors import CommandError
from trizone.operator_tools.launcher.composition import ProcessSpec, with_settings
from trizone.operator_tools.launcher.launcher import Launcher, load_or_bootstrap
from trizone.operator_tools.launcher.options import UpOptions
from trizone.toolkit.local.data_directory import DataDirectory, ProcessRecord


def member(settings: RouterSettings | StorageNodeSettings) -> ProcessSpec:
    return ProcessSpec(ProcessRecord("one", "router", "us-east-1", None, None, "", ""), settings)


ROUTER = member(RouterSettings(cluster_id="c"))
NODE = member(StorageNodeSettings(cluster_id="c", name="n", zone="a", data="d"))


def test_each_process_takes_the_settings_that_it_has() -> None:
    settings = {"slow_request_seconds": "2.5", "max_body": "1000", "beat_interval": "0.3"}
    router, node = with_settings(ROUTER, settings).settings, with_settings(NODE, settings).settings
    assert isinstance(router, RouterSettings)
    assert isinstance(node, StorageNodeSettings)
    assert (router.slow_request_seconds, router.max_body) == (2.5, 1000)
    assert (node.slow_request_seconds, node.beat_interval, node.data) == (2.5, 0.3, "d")


@pytest.mark.parametrize(
    ("name", "value", "sentence"),
    [
        ("nonsense", "1", "--set: nonsense stands for no setting."),
        ("leese", "1", "--set: leese stands for no setting. Did you mean lease"),
        ("port", "1", "--set: port stands for no setting."),
        ("max_body", "many", "--set: max_body has a wrong value"),
        ("slow_request_seconds", "-1", "--set: slow_request_seconds has a wrong value"),
        ("seeds", "one", "--set: seeds has a wrong value: expected host:port."),
        ("page_origins", "https://app.example/", "--set: page_origins has a wrong value: expected http"),
    ],
)
def test_an_unknown_setting_or_invalid_value_is_refused(name: str, value: str, sentence: str) -> None:
    with pytest.raises(CommandError, match=f"^{sentence}"):
        with_settings(ROUTER, {name: value})


@pytest.mark.parametrize(
    ("host", "settings", "faults"),
    [("127.0.0.1", {}, "on"), ("0.0.0.0", {}, "off"), ("192.0.2.1", {}, "off"), ("0.0.0.0", {"faults": "on"}, "on")],
)
def test_faults_are_allowed_by_default_only_on_loopback(tmp_path, host, settings, faults):
    directory, options = DataDirectory(tmp_path), UpOptions(tmp_path, host=host, settings=settings, container=True)
    unbound = SimpleNamespace(getsockname=lambda: (host, 8000))
    directory.lock()
    try:
        launcher = Launcher(directory, load_or_bootstrap(directory, options), options, unbound)
    finally:
        directory.unlock()
    assert {member.settings.faults for member in launcher._members} == {faults}
