"""A retired setting is dropped with a line in the log, wherever it is given."""

import pytest

from trizone import Cluster
from trizone.cluster.configuration import read_settings, with_values
from trizone.cluster.settings import (
    AutoAdminSettings,
    RouterSettings,
    SettingsError,
    StorageNodeSettings,
    format_settings,
)
from trizone.migration import retired_settings
from trizone.operator_tools.launcher.overrides import overridden
from trizone.testing.server.options import ServerOptions

PLAIN = RouterSettings(cluster_id="c")


def in_a_file(folder):
    (path := folder / "router.toml").write_text('cluster_id = "c"\nformer = [1]')
    assert read_settings(RouterSettings, [str(path)], {}) == PLAIN


def in_the_environment(_):
    assert read_settings(RouterSettings, [], {"TRIZONE_CLUSTER_ID": "c", "TRIZONE_FORMER": "x"}) == PLAIN


def with_set(_):
    assert with_values(PLAIN, {"former": "x"}) == PLAIN


@pytest.mark.parametrize(
    "give",
    [
        in_a_file,
        in_the_environment,
        with_set,
        pytest.param(lambda _: Cluster(settings={"former": 1}), id="Cluster"),
        pytest.param(lambda _: ServerOptions(settings={"former": "1"}), id="test server"),
    ],
)
def test_it_is_logged_once_and_stops_nothing(give, tmp_path, monkeypatch, caplog):
    monkeypatch.setitem(retired_settings.RETIRED, "former", "it always holds")
    retired_settings._log_once.cache_clear()
    give(tmp_path)
    give(tmp_path)
    assert caplog.messages == ["the setting former is retired, and is ignored: it always holds"]


@pytest.mark.parametrize(
    "settings",
    [AutoAdminSettings(cluster_id="c", data="d"), StorageNodeSettings(cluster_id="c", name="a", zone="a", data="d")],
)
def test_the_endless_roll_call_of_an_earlier_release_stops_no_start(settings, tmp_path):
    (path := tmp_path / "own.toml").write_bytes(format_settings(settings) + b"roll_call_seconds = inf\n")
    assert read_settings(type(settings), [str(path)], {"TRIZONE_ROLL_CALL_SECONDS": "inf"}) == settings
    assert overridden(settings, {"roll_call_seconds": "inf", "journal_roll_call_seconds": "inf"}) == settings


@pytest.mark.parametrize("level", [0, 54])
def test_a_limit_below_the_floor_is_refused(level):
    with pytest.raises(SettingsError, match="feature_level_max is below 55"):
        with_values(AutoAdminSettings(cluster_id="c", data="d"), {"feature_level_max": str(level)})
