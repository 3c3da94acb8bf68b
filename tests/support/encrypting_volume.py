"""An ext4 volume on a loop device that can encrypt files, with the means to search its raw bytes and cut its power."""

import fcntl
import mmap
import os
import struct
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.programs import require
from trizone.cluster.system.fscrypt import can_encrypt

_SHUT_DOWN, _WITHOUT_FLUSHING_THE_JOURNAL = 0x8004587D, 2  # EXT4_IOC_SHUTDOWN


class Volume:
    """It is mounted at `path`. Freed blocks keep their contents."""

    def __init__(self, image, path):
        self.image, self.path = image, path

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True)

    def unmount(self):
        subprocess.run(["umount", self.path], check=True)

    def remount(self):
        """The kernel forgets the volume's keys, as at a reboot."""
        self.unmount()
        self.mount()

    def cut_power(self):
        """Let no more bytes reach the disk. End its users, and `remount` it."""
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, _SHUT_DOWN, struct.pack("I", _WITHOUT_FLUSHING_THE_JOURNAL))
        finally:
            os.close(descriptor)

    def fill(self):
        """Take every free block, and return the file that holds them."""
        with (filler := self.path / "filler").open("ab", buffering=0) as file:
            for size in (1 << 20, 4096, 4096):
                with suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
                subprocess.run(["sync", "--file-system", self.path], check=True)
        return filler

    def shows(self, words):
        """Return those of the words that a thief finds in the raw bytes."""
        subprocess.run(["sync", "--file-system", self.path], check=True)
        with self.image.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as raw:
            return {word for word in words if raw.find(word.encode()) >= 0}


@contextmanager
def ext4_volume(folder, megabytes=512, *, encrypts=True):
    """Yield a mounted `Volume` in the folder. Skips the test where something is missing."""
    require("mkfs.ext4")
    if os.geteuid() or not Path("/dev/loop-control").exists():
        pytest.skip("needs root, and loop devices")
    volume = Volume(folder / "volume.image", folder / "volume")
    volume.path.mkdir(parents=True)
    try:
        with volume.image.open("wb") as file:
            file.truncate(megabytes << 20)
        features = "encrypt" if encrypts else "^encrypt"
        subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-b", "4096", "-O", features, volume.image], check=True)
        try:
            volume.mount()
        except subprocess.CalledProcessError:
            pytest.skip("needs the right to mount")
        if encrypts and not can_encrypt(str(volume.path)):
            pytest.skip("needs a kernel with CONFIG_FS_ENCRYPTION")
        yield volume
    finally:
        if volume.path.is_mount():
            subprocess.run(["umount", "--lazy", volume.path], check=True)
        volume.image.unlink()
