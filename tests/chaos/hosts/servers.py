"""The servers of docs/running/by-hand.md, with that page's commands, files and settings."""

import asyncio
import re
import shutil
import tomllib
from pathlib import Path

from tests.chaos.harness.deployment import Deployment, role_of
from tests.chaos.harness.zones import DistantZones
from tests.chaos.hosts.machine import HOME, Machine
from tests.chaos.hosts.site import BALANCER, block, change_python, clone_and_run
from tests.support.doc_commands import page
from tests.support.waiting import eventually_async

INSTALL = page("docs/running/by-hand.md", "Nine servers")
ADMINS = [f"admin-{number}" for number in (1, 2, 3)]
NODES = [f"node-{number}" for number in range(1, 7)]
SPARE = "node-7"
ZONE = {host: f"zone-{'cab'[int(host[-1]) % 3]}" for host in (*ADMINS, *NODES, SPARE)}
SECRETS = f"{HOME}/secrets"
"""The folder on the first server in which the operator creates keys and certificates."""


def processes_on(*hosts: str) -> list[str]:
    return [name for host in hosts for name in ((f"auto-{host}", f"router-{host[-1]}") if host in ADMINS else (host,))]


def host_of(process: str) -> str:
    return process.removeprefix("auto-").replace("router", "admin")


class Servers(Deployment):
    """Its processes are units, which `launch`, `stop` and `cut_off` start and end."""

    def __init__(self, data: Path, network: DistantZones, machines: dict[str, Machine]) -> None:
        super().__init__(data)
        self.network, self.machines = network, machines
        self.secrets = machines[ADMINS[0]].root / SECRETS.lstrip("/")
        self.secrets.mkdir()

    async def shell(self, script: str, host: str = ADMINS[0], folder: str = "/etc/trizone") -> str:
        """Run commands as root. They must succeed."""
        return await self.machines[host].shell(f"cd {folder}\n{script}")

    async def operate(self, command: str, host: str = ADMINS[0]) -> str:
        """Run a command of the manual with a router's settings."""
        return await self.shell(f"{command} --config cluster.toml --config router.toml", host)

    async def install(self, checkout: Path, *hosts: str) -> None:
        """Step 1."""
        await clone_and_run([self.machines[host] for host in hosts], checkout, block(INSTALL, "sh", "useradd"))

    async def upgrade(self, checkout: Path, *hosts: str) -> None:
        """Change Python and Trizone under running processes, and keep the unit."""
        await change_python([self.machines[host] for host in hosts], checkout)

    def configure(self, host: str) -> None:
        """Step 3: copy the files that its table lists, and adapt its settings."""
        rows = "auto-admin N|router|wherever you run.*?" if host in ADMINS else "storage node N"
        cells = "".join(re.findall(rf"\| (?:every server|{rows}) \|(.*)", INSTALL))
        for file in re.findall("`(.+?)`", cells.replace("-N", host[-2:])):
            self.copy(file, host)
        for name in processes_on(host):
            first = f"{host[:-1]}1"
            for line in block(INSTALL, "toml", f"/{role_of(name)}.toml on {first}").splitlines(keepends=True):
                if line.startswith("peers"):
                    line = line.replace(host, first)
                elif not line.startswith(("auto_admins", "seeds")):
                    line = line.replace(first, host).replace("zone-a", ZONE[host]).replace("router-1", name)
                self.add_settings(line, name)

    def copy(self, file: str, host: str) -> None:
        (source,) = self.secrets.rglob(file)
        self._append(host, file, source.read_text())

    def add_settings(self, text: str, *names: str) -> None:
        for name in names:
            self.settings[name] = tomllib.loads(self._append(host_of(name), f"{role_of(name)}.toml", text).read_text())

    async def launch(self, *names: str) -> None:
        """Step 4. Wait until these processes are ready."""

        async def are_ready() -> bool:
            return None not in [await self.get(name, "/readyz") for name in names]

        await self._for_units("chown trizone: /etc/trizone/*; systemctl enable --now $unit", names)
        await eventually_async(are_ready, f"{names} are ready", timeout=180)

    async def stop(self, *names: str) -> None:
        await self._for_units("systemctl stop $unit; ! systemctl is-failed --quiet $unit", names)

    async def cut_off(self, *names: str) -> None:
        """Kill these processes, and keep systemd from starting them again."""
        await self._for_units("systemctl kill --signal=KILL $unit; systemctl stop $unit", names)

    async def start_balancer(self) -> None:
        """Step 6."""
        (self.machines[BALANCER].root / "etc/haproxy/haproxy.cfg").write_text(block(INSTALL, "haproxy", "resolvers"))
        await self.machines[BALANCER].shell("systemctl reload haproxy")

    def erase_disks(self, *hosts: str) -> None:
        for host in hosts:
            for folder in self.machines[host].state.iterdir():
                shutil.rmtree(folder)

    async def _for_units(self, script: str, names: tuple[str, ...]) -> None:
        await asyncio.gather(
            *(self.machines[host_of(name)].shell(f"unit=trizone@{role_of(name)}\n{script}") for name in names)
        )

    def _append(self, host: str, file: str, text: str) -> Path:
        path = self.machines[host].root / "etc/trizone" / file
        path.parent.mkdir(exist_ok=True)
        with path.open("a") as opened:
            opened.write(text)
        path.chmod(0o400)
        return path
