"""The steps of docs/running/servers.md, with that page's commands. `db` is also the operator's machine."""

import shutil
import tomllib

from tests.chaos.harness.load import Boto3Client
from tests.chaos.hosts.site import ENDPOINT, block, clone_and_run
from tests.support.doc_commands import page
from tests.support.sources import ROOT

MANUAL = page("docs/running/servers.md")
FILE = block(MANUAL, "toml", "[zones]")
CHECK = block(MANUAL, "sh", "status --check")
PIP, _, ADD_USER = block(MANUAL, "sh", "useradd").partition("\n")
CONFIG = "--config /etc/trizone/cluster.toml --config /etc/trizone/router.toml"
FIRST = ("a1", "b1", "c1")


def zones_of(hosts):
    return {host: f"zone-{host[0]}" for host in hosts}


async def install_trizone(machines, checkout=ROOT):
    """The first line of step 3."""
    await clone_and_run(machines, checkout, PIP)


async def generate(operator, file):
    """Steps 1 and 2."""
    (operator.home / "servers.toml").write_text(file)
    await operator.shell("trizone cluster generate servers.toml")


async def set_up(machines, file, *hosts):
    """Steps 1 to 5, on machines that have Trizone."""
    await generate(machines["db"], file)
    for host in hosts:
        await machines[host].shell(ADD_USER)
    for host in hosts:
        assert await install_folder(machines, host) == f"{host}.example.com is installed.\n"
    await machines["a1"].shell(CHECK)
    await reload_balancer(machines["db"])


def copy_folder(machines, host, target):
    name = f"{host}.example.com"
    shutil.copytree(machines["db"].home / "servers/hosts" / name, machines[target].home / name, dirs_exist_ok=True)


async def install_folder(machines, host, code=0):
    """Step 4. Return what the script says, without systemctl's lines. The copy goes over the last, whose files stay."""
    copy_folder(machines, host, host)
    said = await machines[host].shell(block(MANUAL, "sh", "install.sh").replace("a1", host), code)
    return "".join(line for line in said.splitlines(keepends=True) if not line.startswith("Created symlink"))


async def reload_balancer(operator):
    """Step 5."""
    await operator.shell(
        "cp servers/haproxy/haproxy.cfg /etc/haproxy; "
        "find servers/haproxy -name '*.conf' -exec install -D -m 644 -t /etc/systemd/system/haproxy.service.d {} +; "
        "systemctl daemon-reload; systemctl reload haproxy"
    )


def first_key(operator):
    users = tomllib.loads((operator.home / "servers/secrets/admin.toml").read_text())["users"]
    ((key, secret),) = users["admin"]["keys"].items()
    return key, secret


def with_first_key(operator, command):
    """Return the variables of step 6, followed by a command."""
    key, secret = first_key(operator)
    variables = block(MANUAL, "sh", "scenario run").partition("\n")[0]
    return variables.replace("=KEY", f"={key}").replace("=SECRET", f"={secret}") + f"\n{command}"


def client_of(operator):
    return Boto3Client(ENDPOINT, *first_key(operator), str(operator.home / "servers/certs/ca.pem"))


async def assert_no_unit_failed(machine):
    journal = await machine.journal("trizone*")
    assert "Started trizone@" in journal
    signs = ("Scheduled restart", "Main process exited", "Failed with result", "Traceback")
    assert not [line for line in journal.splitlines() if any(sign in line for sign in signs)]
