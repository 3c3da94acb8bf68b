"""The steps of docs/running/servers.md that change a cluster, on servers in three zones with delayed links."""

import shutil
import ssl

import pytest

from tests.chaos.harness.load import Load, create_table, under_load, values_found
from tests.chaos.hosts import manual_steps as steps
from tests.chaos.hosts.manual_steps import CHECK, CONFIG, FILE, FIRST, MANUAL
from tests.chaos.hosts.site import block, booted
from tests.support.waiting import eventually_async

pytestmark = [pytest.mark.soak(minutes=5), pytest.mark.timeout(1800)]
HOSTS = (*FIRST, "a2")


@pytest.fixture
def machines(tmp_path, monkeypatch):
    with booted(tmp_path, monkeypatch, steps.zones_of(HOSTS)) as (_, made):
        yield made


async def test_a_generated_cluster_grows_renews_and_shrinks_without_a_failed_request(machines):
    operator, first = machines["db"], machines["a1"]
    await steps.install_trizone(machines.values())
    await steps.set_up(machines, FILE, *FIRST)
    await operator.shell(steps.with_first_key(operator, block(MANUAL, "sh", "scenario run").partition("\n")[2]))

    client = steps.client_of(operator)
    await create_table(client)
    async with under_load(load := Load(), [client] * 2, seed=1):
        await add_server(machines)
        await renew(machines)
        await back_up(machines)
        await first.shell("cd /etc/trizone\n" + block(MANUAL, "sh", "node decommission"))
        (operator.home / "servers.toml").write_text(FILE)
        await operator.shell(block(MANUAL, "sh", "--decommissioned"))
        await steps.reload_balancer(operator)
        await machines["a2"].shell("systemctl disable --now trizone@router trizone@storagenode")
        await first.shell(CHECK)

    assert load.failed == []
    assert len(load.acknowledged) > 100
    items, counters = await values_found(client)
    assert items == load.ledger.acknowledged
    assert counters == load.ledger.added
    steps.copy_folder(machines, "b1", "a1")
    assert "this server is a1" in await first.shell("sh b1.example.com/install.sh", code=1)
    for host in HOSTS:
        await steps.assert_no_unit_failed(machines[host])


async def test_the_script_names_what_is_left_to_do_and_refuses_harm(machines):
    operator, server = machines["db"], machines["a1"]
    await steps.install_trizone([operator, server])
    section = '[servers."a1.example.com"]\n'

    async def installing(file, code=0):
        await steps.generate(operator, file)
        return await steps.install_folder(machines, "a1", code)

    assert "Backups will fail" in await installing(FILE)
    file = FILE.replace('"on"', '"off"') + section + "routers = 0\n"
    assert "trizone@router is no longer listed" in await installing(file)
    await server.shell("systemctl disable --now trizone@router")
    assert "trizone@storagenode has new settings" in await steps.install_folder(machines, "a1")
    assert not (server.root / "etc/trizone/admin.toml").exists()
    await server.shell("systemctl restart trizone@storagenode")
    assert "trizone@storagenode" not in await steps.install_folder(machines, "a1")
    for zone in "bc":
        file = file.replace(f'["{zone}1', f'["{zone}2", "{zone}1')
        file = file.replace("[backups]", f"[servers.{zone}2]\nauto_admin = true\n[backups]")
        await steps.generate(operator, file)
    assert "Two auto-admins" in await steps.install_folder(machines, "a1", 1)
    assert "No disk is mounted at /srv" in await installing(file + 'disks = ["/var/lib/trizone", "/srv"]', 1)
    shutil.rmtree(operator.home / "servers")
    assert "another cluster" in await installing(FILE, 1)


async def add_server(machines):
    file = FILE.replace('zone-a = ["a1.example.com"]\n', block(MANUAL, "toml", "a2.example"))
    await steps.set_up(machines, file, "a2")

    async def has_replicas():
        return any(machines["a2"].state.rglob("*.mdb"))

    await eventually_async(has_replicas, "replicas move to the new server", timeout=120)


async def renew(machines):
    path = machines["db"].home / "servers/certs/b1.example.com-https.pem"
    former = path.read_text()
    await machines["db"].shell(block(MANUAL, "sh", "certs renew"))
    for host in HOSTS:
        assert await steps.install_folder(machines, host) == f"{host}.example.com is installed.\n"

    async def serves_the_new_one():
        return ssl.get_server_certificate(("b1.example.com", 8000), timeout=10) == path.read_text() != former

    await eventually_async(serves_the_new_one, "the router serves its new certificate")


async def back_up(machines):
    """Run the timer's service on two servers, of which the second has nothing to do."""
    await machines["a1"].shell("systemctl start trizone-backup")
    assert "holds 1 table" in await machines["a1"].journal("trizone-backup.service")
    await machines["b1"].shell("systemctl start trizone-backup")
    assert (await machines["c1"].shell(f"trizone cluster backup --list {CONFIG}")).count("scheduled") == 1
