"""A server with a real systemd: a container of systemd-nspawn, on an overlay of Debian's root file system."""

import asyncio
import os
import shutil
import subprocess
from pathlib import Path

from tests.chaos.harness.zones import require_zones
from tests.chaos.hosts.debian import WHEELS, root_file_system
from tests.support.programs import require
from tests.support.waiting import eventually

_CGROUPS = Path("/sys/fs/cgroup")
_ENTER_GROUPS = 'while [ "$1" != -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@"'
_INIT = """
# With cgroup v1, nspawn mounts the container's own memory group read-only, and systemd would ignore MemoryMax.
if [ -d /sys/fs/cgroup/memory ]; then mount -o remount,bind,rw /sys/fs/cgroup/memory; fi
exec /lib/systemd/systemd
"""
HOME = "/root"
"""The home folder inside each server."""
_VARIABLES = (
    "PATH=/opt/trizone/bin:/usr/sbin:/usr/bin",
    f"HOME={HOME}",
    "AWS_EC2_METADATA_DISABLED=true",
    "PIP_NO_INDEX=1",
    "PIP_FIND_LINKS=/wheels",
)


def require_machines():
    """Skip where something is missing."""
    require_zones()
    require("systemd-nspawn", "mmdebstrap", "micromamba")


class Machine:
    """`shared` has the file `hosts`, and the folder `mnt`, which all machines mount.

    `root` is its file system as the test sees it, and `state` its /var/lib/trizone. With `has_disk`, that lies on the
    test's own file system instead of the overlay.
    """

    def __init__(self, folder, shared, network_file, *, has_disk=True):
        self.name, self.root, self.home = folder.name, folder / "root", folder / "root/root"
        self.state = folder / "disk" if has_disk else self.root / "var/lib/trizone"
        self.shared, self._folder = shared, folder
        self._options = [f"--network-namespace-path={network_file}", f"--bind={shared}/mnt:/mnt"]
        self._options += [f"--bind={self.state}:/var/lib/trizone"] if has_disk else []
        self._groups = [parent / f"trizone-{os.getpid()}-{self.name}" for parent in _parent_groups()]
        self._nspawn = None
        for name in ("root", "upper", "work", "disk"):
            (folder / name).mkdir(parents=True)
        files = {"hosts": (shared / "hosts").read_text(), "resolv.conf": "nameserver 127.0.0.1\n", "machine-id": ""}
        (folder / "upper/etc").mkdir()
        for name, text in (files | {"hostname": self.name}).items():
            (folder / "upper/etc" / name).write_text(text)
        layers = f"lowerdir={root_file_system()},upperdir={folder}/upper,workdir={folder}/work"
        subprocess.run(["mount", "-t", "overlay", "overlay", "-o", layers, self.root], check=True)

    def boot(self):
        for group in self._groups:
            group.mkdir()
        nspawn = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--console=passive", "--resolv-conf=off"]
        nspawn += ["--link-journal=no", "--kill-signal=SIGRTMIN+3", f"--machine={self._groups[0].name}"]
        nspawn += [f"--directory={self.root}", f"--bind-ro={WHEELS}:/wheels", *self._options, "sh", "-ec", _INIT]
        with (self._folder / "nspawn.log").open("a") as log:
            command = ["setpriv", "--pdeathsig=TERM", "sh", "-ec", _ENTER_GROUPS, "sh", *self._groups, "--", *nspawn]
            self._nspawn = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def wait_until_booted(self):
        def has_booted():
            assert self._nspawn.poll() is None, (self._folder / "nspawn.log").read_text()
            return self._init() and self._run("systemctl is-system-running").stdout.strip() in ("running", "degraded")

        eventually(has_booted, f"{self.name} boots", timeout=120, step=0.3)

    def shut_down(self):
        """Have systemd stop all units, and end."""
        if self._nspawn is not None:
            self._nspawn.terminate()
            self._nspawn.wait(180)
            self._nspawn = None
        for group in self._groups:
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)

    def remove(self):
        """Delete all but its journal."""
        self.shut_down()
        subprocess.run(["umount", self.root], check=True)
        if (journal := self._folder / "upper/var/log/journal").exists():
            journal.rename(self._folder / "journal")
        for name in ("upper", "disk"):
            shutil.rmtree(self._folder / name)

    async def shell(self, script, code=0):
        """Run commands as root in the home folder, require this exit code, and return their output."""
        ended = await asyncio.to_thread(self._run, script)
        print(f"{self.name}# {script.strip()}\n{ended.stdout[-4000:]}")
        assert ended.returncode == code, ended.stdout
        return ended.stdout

    async def journal(self, units):
        """Return what the units of this pattern have logged in all boots."""
        return await self.shell(f"journalctl --sync; journalctl --output=cat --unit='{units}'")

    def _run(self, script):
        enter = ["nsenter", "--all", f"--target={self._init()}", "env", "-i", *_VARIABLES]
        command = [*enter, "sh", "-ec", f"cd\n{script}"]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.run(command, **pipes, text=True, timeout=1200, start_new_session=True)

    def _init(self):
        """Return the process id of its systemd, or an empty string before that runs."""
        command = ["pgrep", "--exact", f"--parent={self._nspawn.pid}", "systemd"]
        return subprocess.run(command, capture_output=True, text=True).stdout.strip()


def _parent_groups():
    """Return the cgroups in which a container gets its own."""
    if (_CGROUPS / "cgroup.controllers").exists():
        return [_CGROUPS]  # with cgroup v2, no other group can have both processes and limited children
    rows = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    mounts = {"memory": "memory", "name=systemd": "systemd", "": "unified"}
    groups = [_CGROUPS / mounts[name] / path.lstrip("/") for _, name, path in rows if name in mounts]
    return [each for each in groups if each.exists()]
