"""A node's volume: ext4 on a loop device, over a file that `volume.c` serves from an image."""

import ctypes
import mmap
import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from bench.servers.host import LIBC, IsolatedHost, require, run_tool

BLOCK_BYTES = 4096
READAHEAD_SECTORS = 256
"""128 KB, the default of Linux."""
MNT_DETACH = 2
MFD_CLOEXEC = 1
COUNTERS = ("reads", "read_bytes", "writes", "written_bytes", "late_ns")


class VolumeControl(ctypes.Structure):
    """A volume's limits and counters, in memory that `volume.c` shares."""

    _fields_ = [(name, ctypes.c_int64) for name in ("latency_ns", "bytes_per_second", "iops", *COUNTERS)]

    def limit(self, latency_ms: float, iops: int, megabytes_per_second: float) -> None:
        """Slow the volume down, which has no limits at first."""
        self.latency_ns = round(latency_ms * 1e6)
        self.bytes_per_second = round(megabytes_per_second * 1e6)
        self.iops = iops  # last, because it turns the limits on


@contextmanager
def new_image(image: Path, size_bytes: int, folder: Path) -> Iterator[None]:
    """Create a sparse image, and mount it at the folder with no limits and no flushes."""
    with image.open("wb") as file:
        file.truncate(size_bytes - size_bytes % BLOCK_BYTES)
    run_tool("mkfs.ext4", "-q", "-b", BLOCK_BYTES, "-N", 16_384, "-E", "lazy_itable_init=0", image)
    with _mounted(image, folder, "noatime,nobarrier,discard"):
        yield


@contextmanager
def volume(host: IsolatedHost, image: Path, folder: Path, *, changes_in_memory: bool) -> Iterator[VolumeControl]:
    """Mount a volume with the image's content at the folder. Its changes are lost at the end."""
    served = folder.with_suffix(".volume")
    served.touch()
    with ExitStack() as stack:
        control = _memory_file("control")
        os.ftruncate(control, mmap.PAGESIZE)
        shared = VolumeControl.from_buffer(mmap.mmap(control, mmap.PAGESIZE))
        changes = _memory_file("changes") if changes_in_memory else tempfile.mkstemp(dir=folder.parent)[0]
        fuse = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        options = b"fd=%d,rootmode=100000,user_id=0,group_id=0" % fuse
        require(LIBC.mount(b"volume", bytes(served), b"fuse", 0, options), "mount a file with FUSE")
        stack.callback(LIBC.umount2, bytes(served), MNT_DETACH)
        stack.enter_context(host.device("volume", (), (fuse, control, os.open(image, os.O_RDONLY), changes)))
        stack.enter_context(_mounted(served, folder, "noatime"))
        try:
            yield shared
        finally:
            shared.iops = 0  # unmounting writes all dirty pages


def _memory_file(name: str) -> int:
    """Return the descriptor of a new file in memory. Pythons that were built for an old glibc lack this call."""
    descriptor: int = LIBC.memfd_create(name.encode(), MFD_CLOEXEC)
    require(descriptor < 0, "create a file in memory")
    return descriptor


@contextmanager
def _mounted(file: Path, folder: Path, options: str) -> Iterator[None]:
    folder.mkdir()
    with ExitStack() as stack:
        device = run_tool("losetup", "--find", "--show", "--direct-io=on", f"--sector-size={BLOCK_BYTES}", file)
        stack.enter_context(Path(device).open("rb"))
        try:
            run_tool("mount", "-t", "ext4", "-o", options, device, folder)
            stack.callback(LIBC.umount2, bytes(folder), MNT_DETACH)
        finally:
            run_tool("losetup", "--detach", device)  # takes effect with its last user, even if this program is killed
        stack.callback(run_tool, "blockdev", "--setra", run_tool("blockdev", "--getra", device), device)
        run_tool("blockdev", "--setra", READAHEAD_SECTORS, device)
        yield
