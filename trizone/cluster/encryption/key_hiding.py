"""Says whether a process's disk hides the keys of items, which the tables' own encryption leaves readable. Pure.

Storage nodes have those keys in their stores and logs, and auto-admin has some as the bounds of partitions. Either the
kernel encrypts the process's folder, or its whole volume is encrypted.
"""

from enum import StrEnum
from typing import Final

from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.settings import AutoAdminSettings, StorageNodeSettings

REMEDY: Final = (
    "Give each of their volumes ext4's feature encrypt (tune2fs -O encrypt DEVICE, while it is unmounted), or put it "
    "under dm-crypt. If it is encrypted in another way, as in a cloud, set volume_is_encrypted = true. "
    "See trizone manual encryption."
)


class KeyHiding(StrEnum):
    """What a process reports. One of release 0.7.0 reports the empty string, and hides no key."""

    HIDDEN = "hidden"
    MOVING = "moving"
    """Its files are being encrypted."""
    WAITING = "waiting"
    """Its file system can encrypt, but the feature level or the key service does not allow a key for its folder."""
    EXPOSED = "exposed"
    """It has a key service, and its volume hides nothing. A cluster does not begin to encrypt with such a process."""
    BESIDE_KEY = "beside key"
    """Its volume hides nothing, but the cluster runs on one machine. Whoever has its disk may have the key too."""
    NO_KEY_SERVICE = "no key service"


def key_hiding(
    settings: StorageNodeSettings | AutoAdminSettings, folder: FolderState, *, has_key_service: bool
) -> KeyHiding:
    """Return the state of the process with these settings."""
    if settings.volume_is_encrypted or folder is FolderState.ENCRYPTED:
        return KeyHiding.HIDDEN
    if folder is FolderState.MOVING:
        return KeyHiding.MOVING
    if not has_key_service:
        return KeyHiding.NO_KEY_SERVICE
    if settings.launch_id or settings.ephemeral:  # `trizone up`, or a cluster inside a test
        return KeyHiding.BESIDE_KEY
    return KeyHiding.WAITING if folder is FolderState.WAITING else KeyHiding.EXPOSED
