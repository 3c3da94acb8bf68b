"""Small real file systems in a mount namespace of their own, which ends with the test."""

import os
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.programs import require

MKFS = {"ext4": ["-q", "-m", "0", "-b", "4096"], "xfs": ["-q"], "btrfs": ["-q"]}


class SmallDisks:
    def __init__(self, pid, images):
        self.enter = ["nsenter", f"--target={pid}", "--mount", f"--wd={Path.cwd()}"]
        """Put this before a command that has to see the file systems."""
        self._root = f"/proc/{pid}/root"
        self._images = images

    def run(self, *command):
        return subprocess.run([*self.enter, *map(str, command)], check=True, stdout=subprocess.PIPE, text=True).stdout

    def outside(self, path):
        """The name by which the test reaches a path of the namespace."""
        return Path(f"{self._root}{path}")

    def image(self, folder):
        return self._images / f"{folder.name}.image"

    def mount(self, kind, folder, megabytes):
        folder.mkdir(parents=True, exist_ok=True)
        if kind == "tmpfs":
            self.run("mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", folder)
            return
        require(f"mkfs.{kind}")
        if kind not in Path("/proc/filesystems").read_text().split() or not Path("/dev/loop-control").exists():
            pytest.skip(f"needs {kind} in the kernel, and loop devices")
        self.run("truncate", f"--size={megabytes}M", self.image(folder))
        self.run(f"mkfs.{kind}", *MKFS[kind], self.image(folder))
        self.run("mount", "-o", "loop", self.image(folder), folder)

    def fill(self, folder):
        """Take every free block; the file that holds them."""
        assert self.outside(folder).stat().st_dev != folder.stat().st_dev, "only a small disk may be filled"
        filler = self.outside(folder) / "filler"
        with filler.open("ab", buffering=0) as file:
            for size in (16 << 20, 1 << 20, 4096, 4096):
                with suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
                self.run("sync", "--file-system", folder)
        return filler


@contextmanager
def small_disks(images):
    require("unshare", "nsenter")
    command = ["unshare", "--mount", "sh", "-c", "echo ready && exec cat"]
    try:
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            if not holder.stdout.readline():
                pytest.skip("needs root for a mount namespace")
            yield SmallDisks(holder.pid, images)
    finally:
        for image in images.glob("*.image"):
            image.unlink()
