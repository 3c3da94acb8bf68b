"""Keeps data that was never synced apart from data that is trusted after a restart of the machine.

With the setting `ephemeral`, a service never syncs, so its data survives a killed process but not a reboot. Its folder
gets a marker file with the kernel's id of the current boot. A durable folder has no marker.
"""

from typing import Final

from trizone.cluster.runtime.files import read_file, replace_file
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system.kernel import kernel_boot_id

FILE_NAME: Final = "ephemeral"


class DurabilityError(Exception):
    """A data directory cannot be used with this value of `ephemeral`. The text is a sentence for the operator."""


def claim_folder(folder: str, first_file: str, *, ephemeral: bool) -> None:
    """Check that the data folder may be used in this mode, and mark a new ephemeral one. Raises DurabilityError.

    `first_file` names the file that the service creates first, so a folder that has it is not new.
    """
    disk, boot = LocalDisk(), kernel_boot_id().encode()
    marked = read_file(disk, f"{folder}/{FILE_NAME}")
    if marked is None and ephemeral:
        if disk.exists(f"{folder}/{first_file}"):
            raise DurabilityError(f"{folder} holds durable data: turn ephemeral off, or use an empty directory.")
        try:
            disk.make_directory(folder)
            replace_file(disk, folder, FILE_NAME, boot)
        except OSError as error:
            raise DurabilityError(f"{folder} cannot be written ({error.strerror}).") from error
    elif marked is not None and not ephemeral:
        raise DurabilityError(f"{folder} is ephemeral and was never synced: start on an empty directory.")
    elif marked and boot and marked != boot:  # an id is empty where a sandbox hides it, and then proves nothing
        raise DurabilityError(f"The machine has restarted, and {folder} is ephemeral: start on an empty directory.")
