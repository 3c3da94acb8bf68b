"""Tells from Linux's sysfs whether dm-crypt encrypts a folder's volume. macOS has no sysfs, and so no such volume.

`dev/block/MAJOR:MINOR` leads to a device's folder. One of the device mapper has `dm/uuid`. Its `slaves/`, as those of a
RAID array, lead to the devices below it. A partition has the file `partition`, and lies in its disk's folder.
"""

import os
from pathlib import Path
from typing import Final

SYSFS: Final = Path("/sys")
_ENCRYPTING: Final = tuple(f"CRYPT-{kind}-" for kind in ("LUKS1", "LUKS2", "PLAIN", "LOOPAES", "TCRYPT", "BITLK"))
"""cryptsetup begins a UUID with the type from libcryptsetup.h. Its types VERITY and INTEGRITY encrypt nothing."""


def is_under_dm_crypt(folder: str, sysfs: Path = SYSFS) -> bool:
    """Return whether all that is written to an existing folder passes through dm-crypt. False if that is not known.

    btrfs, ZFS and network file systems name no device.
    """
    try:
        number = os.stat(folder).st_dev
        return _is_covered(sysfs / f"dev/block/{os.major(number)}:{os.minor(number)}")
    except OSError:
        return False


def _is_covered(link: Path) -> bool:
    """Return whether this device encrypts, or else all devices below it are covered. Raises OSError."""
    device = link.resolve(strict=True)
    if (device / "partition").exists():
        return _is_covered(device.parent)
    uuid = device / "dm/uuid"
    if uuid.exists() and uuid.read_text(errors="replace").startswith(_ENCRYPTING):
        return True
    below = list((device / "slaves").iterdir())
    return bool(below) and all(map(_is_covered, below))
