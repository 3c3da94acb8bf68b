"""A cluster on servers begins to encrypt only on volumes that hide keys, and one that has begun never stops."""

import asyncio

import pytest
from msgspec.structs import replace

from tests.simulation.checkers.honest_status import causes_in
from tests.simulation.checkers.replicas import topology_of
from tests.simulation.checkers.restores import table_request
from tests.simulation.encryption.stories import KEY, restart
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.waiting import until
from trizone.toolkit.client.findings import ENCRYPTION

pytestmark = pytest.mark.extended

REFUSAL = "Encryption does not begin"
REMEDIES = ("tune2fs -O encrypt", "dm-crypt", "volume_is_encrypted = true")


def declare(member, *, is_encrypted):
    member._settings = replace(member._settings, volume_is_encrypted=is_encrypted)


async def roll(members, *, is_encrypted):
    for member in members:
        declare(member, is_encrypted=is_encrypted)
        await restart([member], power_lost=False)
        await asyncio.sleep(3.0)


async def findings(made):
    return [each.line for each in await causes_in(made.cluster) if each.subject == ENCRYPTION]


def encrypted_tables(made):
    tables = (each.table for each in topology_of(made.cluster).tables.values())
    return {table.name: bool(table.encryption) for table in tables if table.name}


@pytest.mark.parametrize("role", ["node", "auto-admin"])
def test_a_new_cluster_creates_no_table_until_the_last_volume_is_encrypted(role):
    async def story(made):
        cluster = made.cluster
        exposed = cluster.nodes[1] if role == "node" else cluster.auto_admin
        name = exposed.name if role == "node" else "auto-admin"
        declare(exposed, is_encrypted=False)
        cluster.keys.configured = True
        cluster.start()
        assert await until(lambda: cluster.routers[0].ready and cluster.auto_admin.service.live_nodes == 3, 10)
        await asyncio.sleep(10.0)
        reply = await made.client.call("CreateTable", table_request(TABLE))
        (finding,) = await findings(made)
        assert (reply.error, encrypted_tables(made)) == ("ValidationException", {})
        for text in (reply.body["message"], finding):
            assert [word for word in (REFUSAL, name, *REMEDIES) if word not in text] == []
        await roll([exposed], is_encrypted=True)
        assert not (await made.client.call("CreateTable", table_request(TABLE))).error
        assert (encrypted_tables(made), await findings(made)) == ({TABLE: True}, [])

    run(1, story, expected_errors=(REFUSAL,))


def test_a_plain_cluster_that_gets_a_key_serves_on_and_gets_no_further_plain_table():
    async def story(made):
        cluster = made.cluster
        await made.start()
        cluster.keys.configured = True
        for member in (cluster.auto_admin, *cluster.nodes):
            await roll([member], is_encrypted=False)
            assert await made.put(40)
        chosen = {"TableName": TABLE, "SSESpecification": {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": KEY}}
        for operation, request in (("CreateTable", table_request("other")), ("UpdateTable", chosen)):
            assert REFUSAL in (await made.client.call(operation, request)).body["message"]
        await asyncio.sleep(3.0)
        assert encrypted_tables(made) == {TABLE: False}
        assert [REFUSAL in each for each in await findings(made)] == [True]
        await roll((cluster.auto_admin, *cluster.nodes), is_encrypted=True)
        assert await until(lambda: all(encrypted_tables(made).values()), 10)
        await made.check_items()
        assert await findings(made) == []

    run(1, story, expected_errors=(REFUSAL,))


def test_an_encrypted_cluster_takes_an_exposed_replacement_and_goes_on_after_its_last_table():
    async def story(made):
        cluster = made.cluster
        cluster.keys.configured = True
        await made.start()
        await made.write(20)
        replaced = cluster.nodes[0]
        await replaced.crash()
        replaced.lose_disk()
        declare(replaced, is_encrypted=False)
        replaced.start()
        assert await until(lambda: replaced.node and made.hosted(replaced.name), 60)
        await made.settle()
        await made.check_items()
        (finding,) = await findings(made)
        assert [word for word in ("are readable", replaced.name, *REMEDIES) if word not in finding] == []
        assert cluster.auto_admin.service.keys.exposed() == [replaced.name]
        await asyncio.sleep(2.0)
        await made.client.call("DeleteTable", {"TableName": TABLE})
        assert await until(lambda: not topology_of(cluster).tables, 30)
        assert not (await made.client.call("CreateTable", table_request("next"))).error
        assert encrypted_tables(made) == {"next": True}

    run(1, story)
