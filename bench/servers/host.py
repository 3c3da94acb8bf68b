"""What the benchmark needs of its machine: namespaces, system tools, and the C programs that act as devices."""

import ctypes
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
TOOLS = {
    "cc": "a compiler of C23",
    "ip": "iproute2",
    "mkfs.ext4": "e2fsprogs",
    **dict.fromkeys(("blockdev", "losetup", "mount", "nsenter", "setpriv"), "util-linux"),
}
DEVICES = {"/dev/fuse": "FUSE", "/dev/loop-control": "loop devices"}


def missing() -> list[str]:
    """Return what this machine lacks."""
    if sys.platform != "linux":
        return ["Linux"]
    lacking = ["root"] if os.geteuid() else []
    lacking += [f"{what} ({path})" for path, what in DEVICES.items() if not Path(path).exists()]
    return lacking + [f"{what} ({tool})" for tool, what in TOOLS.items() if not shutil.which(tool)]


def run_tool(*words: object) -> str:
    """Run a command and return its output. Exit if it fails."""
    command = [str(word) for word in words]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"`{' '.join(command)}` failed: {done.stderr.strip()}")
    return done.stdout.strip()


def require(result: int, purpose: str) -> None:
    """Exit if a call of the C library has failed."""
    if result:
        reason = os.strerror(ctypes.get_errno())
        sys.exit(f"The benchmark cannot {purpose} ({reason}): run it as root on a host or in a privileged container.")


def inherited_path(descriptor: int) -> str:
    """Return a path by which a child process can open one of this process's files."""
    return f"/proc/{os.getpid()}/fd/{descriptor}"


class IsolatedHost:
    """Moves this process into new namespaces for good. Threads that already run would stay outside."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._outer_mounts = os.open("/proc/self/ns/mnt", os.O_RDONLY)
        require(LIBC.unshare(CLONE_NEWNS | CLONE_NEWNET), "create namespaces")
        run_tool("mount", "--make-rprivate", "/")
        run_tool("ip", "link", "set", "lo", "up")
        for source in Path(__file__).parent.glob("*.c"):
            run_tool("cc", "-std=c23", "-Wall", "-Wextra", "-O2", source, "-o", folder / source.stem)

    @contextmanager
    def device(self, name: str, numbers: Sequence[float], files: Sequence[int]) -> Iterator[None]:
        """Run a C program during the block, and give it the descriptors `files`, which are closed here.

        It stays outside the mount namespace. As the last process there, it would wait for itself to unmount a volume.
        """
        outside = ["nsenter", f"--mount={inherited_path(self._outer_mounts)}"]
        command = [*outside, *map(str, (self.folder / name, *numbers, *files))]
        with subprocess.Popen(command, pass_fds=files, start_new_session=True) as process:
            try:
                for file in files:
                    os.close(file)
                yield
            finally:
                process.kill()
