"""An encrypted cluster under the shipped systemd unit, on servers whose volumes have ext4's feature `encrypt`."""

from contextlib import ExitStack

import pytest

from tests.chaos.hosts import manual_steps as steps
from tests.chaos.hosts.manual_steps import CHECK, CONFIG, FILE, FIRST
from tests.chaos.hosts.site import booted
from tests.support.encrypting_volume import ext4_volume
from tests.support.waiting import eventually_async

pytestmark = [pytest.mark.soak(minutes=4), pytest.mark.timeout(1800)]

KEY_FILE = "/etc/keys/encryption.keys"
ITEM = {"patient": {"S": "PATIENT#4711"}, "entry": {"S": "DIAGNOSIS#hepatitis"}}
WORDS = {"patient", "PATIENT#4711", "DIAGNOSIS#hepatitis"}
TABLE = {
    "TableName": "records",
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [{"AttributeName": "patient", "KeyType": "HASH"}, {"AttributeName": "entry", "KeyType": "RANGE"}],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ITEM],
}


def reboot(servers, meanwhile):
    """Shut all servers down, call `meanwhile` for each, and boot them."""
    for server in servers:
        server.shut_down()
        meanwhile(server)
        server.boot()
    for server in servers:
        server.wait_until_booted()


async def test_the_volumes_show_nothing_and_the_units_unlock_them_after_a_reboot(tmp_path, monkeypatch):
    with booted(tmp_path, monkeypatch, steps.zones_of(FIRST)) as (_, machines), ExitStack() as stack:
        servers, volumes = [machines[host] for host in FIRST], {}

        def give_volume(server):
            volumes[server] = volume = stack.enter_context(ext4_volume(tmp_path / f"volume-{server.name}", 2048))
            volume.unmount()
            volume.path = server.state
            volume.mount()

        reboot(servers, give_volume)
        await steps.install_trizone(machines.values())
        await servers[0].shell("trizone key create --file /mnt/keys")
        for server in servers:
            await server.shell(f"install -D --owner=871 --mode=400 /mnt/keys {KEY_FILE}")
        file = FILE.replace("[settings]\n", f'[settings]\nencryption_key_file = "{KEY_FILE}"\n')
        await steps.set_up(machines, file, *FIRST)
        client = steps.client_of(machines["db"])
        await client.call("CreateTable", TABLE)

        async def is_hidden():
            return (await servers[0].shell(f"trizone tables {CONFIG}")).split()[-1] == "on"

        await eventually_async(is_hidden, "the table is encrypted")
        await client.call("PutItem", {"TableName": "records", "Item": ITEM})
        reboot(servers, lambda server: volumes[server].remount())
        await servers[0].shell(CHECK)
        await steps.reload_balancer(machines["db"])
        reply = await client.call("GetItem", {"TableName": "records", "Key": ITEM, "ConsistentRead": True})
        assert reply["Item"] == ITEM
        for server in servers:
            await steps.assert_no_unit_failed(server)
            journal = await server.journal("trizone*")
            assert not volumes[server].shows(WORDS) | {word for word in WORDS if word in journal}
            assert volumes[server].shows({"cluster_id"}), "the search finds what is meant to be plain"
