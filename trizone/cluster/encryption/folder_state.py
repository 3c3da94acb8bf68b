"""Says how far the kernel encrypts the files in a process's data folder."""

from enum import Enum


class FolderState(Enum):
    """The states, in the order in which a folder passes through them."""

    UNAVAILABLE = "unavailable"
    """The file system cannot encrypt, or the process is ephemeral or has no key service."""
    WAITING = "waiting"
    """The file system can, but the folder has no key yet: the feature level or the key service does not allow one."""
    MOVING = "moving"
    """New files are encrypted, and older ones may still be plain."""
    ENCRYPTED = "encrypted"
    """Every file that can hold a key, an attribute or a table's definition is encrypted."""
