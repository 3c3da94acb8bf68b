"""A data directory is ephemeral or durable for good, and an ephemeral one ends with the machine's boot."""

import pytest

from trizone.cluster.runtime import ephemeral
from trizone.cluster.runtime.ephemeral import DurabilityError, claim_folder
from trizone.cluster.settings import AutoAdminSettings, SettingsError, StorageNodeSettings, check_settings


@pytest.fixture
def start(tmp_path, monkeypatch):
    def start(boot, *, is_ephemeral):
        monkeypatch.setattr(ephemeral, "kernel_boot_id", lambda: boot)
        claim_folder(str(tmp_path), "state", ephemeral=is_ephemeral)
        (tmp_path / "state").touch()

    return start


@pytest.mark.parametrize(("boots", "is_ephemeral"), [("aa", True), (["", ""], True), ("ab", False)])
def test_a_folder_is_used_again_in_its_own_mode(start, tmp_path, boots, is_ephemeral):
    for boot in boots:
        start(boot, is_ephemeral=is_ephemeral)
    assert (tmp_path / "ephemeral").exists() == is_ephemeral


@pytest.mark.parametrize(
    ("first", "boot", "second", "message"),
    [(True, "b", True, "has restarted"), (True, "a", False, "never synced"), (False, "a", True, "durable data")],
)
def test_another_mode_or_boot_is_refused(start, first, boot, second, message):
    start("a", is_ephemeral=first)
    with pytest.raises(DurabilityError, match=message):
        start(boot, is_ephemeral=second)


@pytest.mark.parametrize("listen", ["0.0.0.0:7000", "10.0.0.1:7000", "node:7000"])
def test_an_ephemeral_process_cannot_join_other_machines(listen):
    shared = {"cluster_id": "c", "data": "d", "ephemeral": True, "listen": listen}
    for settings in AutoAdminSettings(**shared), StorageNodeSettings(name="n", zone="z", **shared):
        with pytest.raises(SettingsError, match="loopback"):
            check_settings(settings)


def test_a_folder_that_cannot_be_written_is_named(tmp_path):
    (tmp_path / "file").touch()
    with pytest.raises(DurabilityError, match="file/data cannot be written"):
        claim_folder(str(tmp_path / "file" / "data"), "state", ephemeral=True)
