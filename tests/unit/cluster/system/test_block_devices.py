"""dm-crypt is found in trees that have the layout of Linux's sysfs, below and above LVM and RAID."""

import os
from itertools import count

import pytest

from trizone.cluster.system.block_devices import is_under_dm_crypt

LUKS = "CRYPT-LUKS2-0d6f1c7e8a2b4c3d9e5f6a7b8c9d0e1f-data"
PLAIN_CRYPT = "CRYPT-PLAIN-data"
LVM = "LVM-" + "a" * 64
INTEGRITY = "CRYPT-INTEGRITY-data"
DISK = ("disk",)


def raid(*below):
    return ("md", *below)


def partition(whole):
    return ("partition", whole)


def add_device(sysfs, numbers, device):
    """Create the folders of a device, which is its kind or UUID followed by the devices below it. Return its own."""
    kind, *below = device
    lower = [add_device(sysfs, numbers, each) for each in below]
    if kind == "partition":
        (folder := lower[0] / f"{lower[0].name}p1").mkdir()
        (folder / "partition").write_text("1\n")
        return folder
    folder = sysfs / f"devices/virtual/block/device{next(numbers)}"
    (folder / "slaves").mkdir(parents=True)
    for each in lower:
        (folder / "slaves" / each.name).symlink_to(os.path.relpath(each, folder / "slaves"))
    if kind not in ("disk", "md"):
        (folder / "dm").mkdir()
        (folder / "dm/uuid").write_text(f"{kind}\n")
    return folder


STACKS = {
    "a bare disk": (DISK, False),
    "a partition": (partition(DISK), False),
    "LUKS on a partition": ((LUKS, partition(DISK)), True),
    "plain dm-crypt": ((PLAIN_CRYPT, DISK), True),
    "LVM alone": ((LVM, DISK), False),
    "a mapping without a UUID": (("", DISK), False),
    "LUKS on LVM on RAID": ((LUKS, (LVM, raid(DISK, DISK))), True),
    "LVM on RAID on LUKS": ((LVM, raid((LUKS, DISK), (LUKS, DISK))), True),
    "a volume that was extended to a plain disk": ((LVM, (LUKS, DISK), partition(DISK)), False),
    "a mirror with a plain half": (raid(DISK, (LUKS, DISK)), False),
    "a partition of RAID on LUKS": (partition(raid((LUKS, DISK), (LUKS, DISK))), True),
    "dm-integrity, which cryptsetup also makes": ((INTEGRITY, DISK), False),
    "dm-integrity on LUKS": ((INTEGRITY, (LUKS, DISK)), True),
}


@pytest.mark.parametrize("name", STACKS)
def test_every_way_to_a_disk_must_pass_dm_crypt(tmp_path, name):
    device, is_covered = STACKS[name]
    sysfs, number = tmp_path / "sys", tmp_path.stat().st_dev
    (links := sysfs / "dev/block").mkdir(parents=True)
    top = add_device(sysfs, count(), device)
    (links / f"{os.major(number)}:{os.minor(number)}").symlink_to(os.path.relpath(top, links))
    assert is_under_dm_crypt(str(tmp_path), sysfs) == is_covered


def test_a_file_system_without_a_device_is_not_covered(tmp_path):
    assert not is_under_dm_crypt(str(tmp_path), tmp_path / "no sysfs")
