"""What a node refuses to start on."""

from __future__ import annotations

from random import Random

import pytest

from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.stores import MemoryStores
from trizone.cluster.settings import StorageNodeSettings
from trizone.storagenode.identity import Identity
from trizone.storagenode.log.errors import LogBroken
from trizone.storagenode.starting import open_log


def test_an_ephemeral_node_survives_a_kill_and_refuses_its_log_after_the_machine_restarted():
    disk = SimulatedDisk()
    disk.make_directory("data")
    disk.sync_directory("")
    settings = StorageNodeSettings(
        cluster_id="c", name="n", zone="z", data="data", ephemeral=True, log_segment_bytes=1 << 20
    )
    for incarnation in (1, 2):
        open_log(disk, settings, Identity("c", 1, incarnation), MemoryStores())[0].close()
    disk.crash(Random(1))
    with pytest.raises(LogBroken, match="ephemeral"):
        open_log(disk, settings, Identity("c", 1, 3), MemoryStores())
