"""Boots servers in three zones with delayed links, on a network that only they and the test can reach."""

import asyncio
import re
import shutil
import socket
from contextlib import ExitStack, contextmanager
from textwrap import dedent

from tests.chaos.harness.zones import HUB_ADDRESS, RUN, DistantZones, require_delay
from tests.chaos.hosts.debian import download_wheels, root_file_system, with_python_of
from tests.chaos.hosts.machine import Machine, require_machines
from tests.support.doc_commands import blocks, page
from tests.support.launching import version_at
from tests.support.sources import ROOT

BALANCER, ENDPOINT = "db", "https://db.example.com"
DELAY_MS = 1
_NOT_INSTALLED = shutil.ignore_patterns(".*", "__pycache__", "*.so", "*.egg-info")
_NOT_SOURCES = {"build", "data", "examples", "tests"}
_COPY_INSTALLED = """
mkdir -p /opt/trizone; cp -a /mnt/installed /opt/new
mv /opt/trizone /opt/old; mv /opt/new /opt/trizone; rm -r /opt/old
"""


def block(text, language, containing):
    """Return the only code block with these words."""
    (found,) = (each for each in blocks(text, language) if containing in each)
    return dedent(found)


def release(commit, folder):
    """Return a checkout of a release that the machines can install. Call it before `booted`."""
    require_machines()
    version_at(commit, folder)
    (folder / "constraints.txt").touch()  # the first releases had none
    download_wheels(folder)
    return folder


async def clone_and_run(machines, checkout, script):
    """Run commands in a clone of a checkout on each machine. All but the first copy its result of the line with pip."""

    def left_out(folder, names):
        return _NOT_INSTALLED(folder, names) | (_NOT_SOURCES if folder == str(checkout) else set())

    first, *others = machines
    await first.shell("rm -rf /mnt/clone /mnt/installed")
    await asyncio.to_thread(shutil.copytree, checkout, first.shared / "mnt/clone", symlinks=True, ignore=left_out)
    await first.shell(f"cd /mnt/clone\n{with_python_of(checkout, script)}\ncp -a /opt/trizone /mnt/installed")
    for machine in others:
        await machine.shell("cd /mnt/clone\n" + re.sub(r"(?m)^.*pip install.*", _COPY_INSTALLED, script))


async def change_python(machines, checkout):
    """Upgrade or downgrade machines whose environment has another Python than this version's."""
    steps = page("docs/running/servers.md", "Move a server to another Python")
    await clone_and_run(machines, checkout, block(steps, "sh", "venv"))


@contextmanager
def booted(folder, monkeypatch, zone_by_host, without_disk=()):
    """Yield the network, and the machines by their short names. `BALANCER` is one more, at the test's own address."""
    require_machines()
    require_delay()
    root_file_system()  # while the registries can be reached
    download_wheels(ROOT)
    network, resolve = DistantZones(zone_by_host, DELAY_MS, folder), socket.getaddrinfo
    names = {f"{host}.example.com": network.address(host) for host in zone_by_host}
    names |= {"db.example.com": HUB_ADDRESS, "s3.example.com": HUB_ADDRESS, "localhost": "127.0.0.1"}
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *rest: resolve(names.get(host, host), *rest))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("no_proxy", "*")
    (folder / "hosts").write_text("".join(f"{address} {name}\n" for name, address in names.items()))
    (folder / "mnt/archive").mkdir(parents=True)
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder / "mnt")
        stack.callback(network.remove)
        network.create()
        stack.enter_context(network.inside())
        machines = {}
        for host in (*zone_by_host, BALANCER):
            namespace = RUN / (network.hub if host == BALANCER else network.namespace(host))
            machines[host] = Machine(folder / host, folder, namespace, has_disk=host not in without_disk)
            stack.callback(machines[host].remove)
            machines[host].boot()
        for machine in machines.values():
            machine.wait_until_booted()
        yield network, machines
