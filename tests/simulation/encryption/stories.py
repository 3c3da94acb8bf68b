"""Stories of a table whose key is disabled or out of reach, beside a table that works. Each asserts its promises."""

import asyncio
from types import SimpleNamespace
from unittest.mock import patch

from tests.simulation.checkers.plain_data import claims_encryption, plain_copies
from tests.simulation.checkers.replicas import topology_of
from tests.simulation.harness.keys import DEFAULT_KEY, OTHER_KEYS, REFUSED
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import PADDING, SMALL, TABLE, run
from tests.simulation.workloads.bank import table_definition
from tests.support.waiting import until
from trizone.cluster import ledger
from trizone.router.transactions.coordinator import Coordinator
from trizone.storagenode.upkeep import ledger_sweep

SECRET, KEY = "secret", OTHER_KEYS[0]
PAST_THE_LOG = 2 * SMALL["log_bytes_max"] // PADDING
"""Writes that fill the log twice."""


def tell(story, seed=1, **settings):
    """Run a story. Nothing in it may be taken for damage."""

    async def checked(made):
        made.client.waits_for_keys = False
        await story(made)
        assert not [member.name for member in made.cluster.nodes if member.node.upkeep.repairs.repaired]
        assert not made.cluster.failures

    with logged_errors() as errors:
        run(seed, checked, scrub_interval=2.0, **settings)
    assert not [error.getMessage() for error in errors]


async def begin(made):
    made.cluster.keys.configured = True
    await made.start()
    definition = {
        **table_definition(SECRET),
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "SSESpecification": {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": KEY},
    }
    assert not (await made.client.call("CreateTable", definition)).error
    await made.settle()


def put(made, name):
    return made.client.call("PutItem", {"TableName": SECRET, "Item": {"id": {"S": name}, "v": {"S": "x" * PADDING}}})


def get(made, name, table=SECRET):
    return made.client.call("GetItem", {"TableName": table, "Key": {"id": {"S": name}}, "ConsistentRead": True})


def secret_replicas(made):
    """By node."""
    tables = [record.table for record in made.cluster.auto_admin.service._control.topology.tables.values()]
    (table,) = (each.id for each in tables if each.name == SECRET)
    return {
        each.name: hosted for each in made.cluster.nodes for hosted in each.hosted_all() if hosted.table_id == table
    }


def take_keys(made, name, hosted):
    """The node loses a table's keys, and cannot get them again."""

    def forget():
        made.node(name).node.parts.keys.ring.forget(hosted.store.keys.record.keys)
        hosted.store.keys.refresh()
        hosted.lifecycle.lock_if_keyless()

    made.cluster.keys.cut_off.add(name)
    made.node(name).process.call(forget)


async def restart(members, *, power_lost):
    for member in members:
        await member.crash(power_lost=power_lost)
    for member in members:
        member.start()


async def replicas_agree(made):
    """Their envelopes differ, and the scrub finds them equal."""
    await begin(made)
    await made.write(10)
    await asyncio.sleep(10.0)
    assert sum(member.node.upkeep.scrub.replicas_compared for member in made.cluster.nodes)


async def disabled_over_restarts(made):
    """The power loss leaves entries of the locked table that no store has."""
    cluster, names = made.cluster, [f"item-{number}" for number in range(20)]
    await begin(made)
    for name in names:
        assert not (await put(made, name)).error
    cluster.keys.disabled.add(KEY)
    await restart(cluster.nodes, power_lost=True)
    await asyncio.sleep(5.0)
    cluster.server_errors.clear()
    began = asyncio.get_running_loop().time()
    for reply in (await get(made, names[0]), await put(made, "refused")):
        assert (reply.error, REFUSED in reply.body["message"]) == ("ValidationException", True)
    assert asyncio.get_running_loop().time() - began < 0.1
    for _ in range(10):  # checkpoints come a few times a second, so this small log must last for a second
        await made.write(PAST_THE_LOG // 10)
        await asyncio.sleep(0.2)
    assert not cluster.server_errors
    assert all(member.node.log.oldest_segment > 1 for member in cluster.nodes)
    await restart(cluster.nodes, power_lost=True)  # now only checkpoints have them
    await asyncio.sleep(5.0)
    cluster.keys.disabled.clear()
    await made.settle()
    await asyncio.sleep(3.0)  # routers hear of it, and the scrub has a round
    assert ["Item" in (await get(made, name)).body for name in [*names, "refused"]] == [True] * len(names) + [False]
    await made.check_items()
    made.check()
    assert not [found for member in cluster.nodes for found in plain_copies(member)]


async def disabled_while_running(made):
    """The nodes lock without auto-admin, and drop the keys from their memory."""
    await begin(made)
    await put(made, "item")
    replicas = secret_replicas(made)
    await made.cluster.auto_admin.crash()
    made.cluster.keys.disabled.add(KEY)
    await asyncio.sleep(5.0)
    assert (await get(made, "item")).error == "ValidationException"
    for name, hosted in replicas.items():
        assert made.node(name).node.parts.keys.ring.cipher(hosted.store.keys.record.keys) is None
    assert await made.put(1)
    made.cluster.keys.disabled.clear()
    await made.settle()
    assert "Item" in (await get(made, "item")).body


async def unreachable(made):
    """Keys in memory go on working. A leader without them makes way, and only if none has them do requests fail."""
    cluster = made.cluster
    await begin(made)
    cluster.keys.cut_off = {member.name for member in cluster.members}
    await asyncio.sleep(3.0)
    assert await put(made, "item") is not None
    assert "Item" in (await get(made, "item")).body
    keyless = cluster.nodes[0]
    await restart([keyless], power_lost=False)
    await asyncio.sleep(3.0)
    for _ in range(3):
        leader = next((name for name, hosted in secret_replicas(made).items() if hosted.serving), None)
        assert leader is not None
        hosted, member = secret_replicas(made)[leader], made.node(leader)
        member.process.call(
            member.node.parts.hand_overs.to, hosted, secret_replicas(made)[keyless.name].replica.replica
        )
        assert await until(lambda: secret_replicas(made)[keyless.name].replica.role == "leader", 10)
        cluster.server_errors.clear()
        assert await get(made, "item") is not None
        assert not cluster.server_errors
        await asyncio.sleep(1.0)
    await restart(cluster.nodes[1:], power_lost=False)
    await asyncio.sleep(3.0)
    began = asyncio.get_running_loop().time()
    assert await get(made, "item") is None
    assert asyncio.get_running_loop().time() - began < 6.0  # four tries
    cluster.keys.cut_off.clear()
    await made.settle()
    assert "Item" in (await get(made, "item")).body


async def follower_without_keys(made):
    """It logs and votes for as long as it takes, and its deferred entries stay bounded."""
    cluster = made.cluster
    await begin(made)
    keyless = cluster.nodes[0]
    cluster.keys.cut_off = {keyless.name}
    await restart([keyless], power_lost=True)
    await asyncio.sleep(3.0)
    await made.write(PAST_THE_LOG)
    await cluster.nodes[1].crash()
    await asyncio.sleep(3.0)
    assert await made.put(1)
    assert max(hosted.store.space().live for hosted in keyless.hosted_all()) < PAST_THE_LOG * PADDING
    cluster.nodes[1].start()
    cluster.keys.cut_off.clear()
    await made.settle()
    await made.check_items()
    made.check()


async def prepared_transaction(made):
    """The key is disabled between the decision and the commit, for longer than the ledger keeps its rows."""
    await begin(made)
    finish = Coordinator._finish

    async def late(coordinator, *arguments):
        made.cluster.keys.disabled.add(KEY)
        assert await until(lambda: all(hosted.locked for hosted in secret_replicas(made).values()), 10)
        await finish(coordinator, *arguments)

    puts = [{"Put": {"TableName": table, "Item": {"id": {"S": "both"}}}} for table in (TABLE, SECRET)]
    with (
        patch.object(Coordinator, "_finish", late),
        patch.object(ledger_sweep, "ledger", SimpleNamespace(**{**vars(ledger), "ROW_MS": -3_600_000})) as expiring,
    ):
        expiring.ROW_MS = ledger.ROW_MS
        await made.client.call("TransactWriteItems", {"TransactItems": puts})
        expiring.ROW_MS = -3_600_000
        await asyncio.sleep(10.0)
    made.cluster.keys.disabled.clear()
    await made.settle()
    await asyncio.sleep(10.0)
    assert ["Item" in (await get(made, "both", table)).body for table in (TABLE, SECRET)] == [True, True]


async def encrypted_in_place(made):
    """An idle table whose checkpoint is plain, and whose key is disabled half-way."""
    cluster = made.cluster
    await made.start()
    await made.write(PAST_THE_LOG // 2)
    assert all(any(plain_copies(member)) for member in cluster.nodes)
    cluster.keys.configured = True
    await restart([*cluster.nodes, cluster.auto_admin], power_lost=False)
    assert await until(
        lambda: all(hosted.store.keys.record for each in cluster.nodes for hosted in each.hosted_all()), 10
    )
    assert not claims_encryption(cluster)
    cluster.keys.disabled.add(DEFAULT_KEY)
    await asyncio.sleep(5.0)
    cluster.keys.disabled.clear()
    assert await until(lambda: claims_encryption(cluster), 30.0)
    assert not [found for member in cluster.nodes for found in plain_copies(member)]
    await restart(cluster.nodes, power_lost=True)
    await asyncio.sleep(3.0)
    await made.settle()
    assert claims_encryption(cluster)
    await made.check_items()
    made.check()


def keys_control(made):
    return made.cluster.auto_admin.service.keys


def has_keys(made):
    return [bool(each.table.encryption) for each in topology_of(made.cluster).tables.values()]


def create(made, key):
    chosen = {"SSESpecification": {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": key}}
    return made.client.call("CreateTable", table_definition(SECRET) | chosen)


async def auto_admin_first(made):
    """It has the setting before the nodes, and the last of them is down for a while."""
    cluster, last = made.cluster, made.cluster.nodes[-1]
    await made.start()
    cluster.keys.configured = True
    await restart([cluster.auto_admin], power_lost=False)
    await asyncio.sleep(3.0)
    assert not (await create(made, KEY)).error
    assert await made.put(1)
    await restart(cluster.nodes[:-1], power_lost=False)
    await last.crash()
    await asyncio.sleep(5.0)
    assert not any(has_keys(made))
    assert keys_control(made).problem.endswith(f": {last.name}.")
    last.start()
    assert await until(lambda: all(has_keys(made)) and not keys_control(made).problem, 10)
    await made.settle()
    await made.check_items()


async def first_table_before_the_nodes(made):
    """It is neither plain nor given to nodes that cannot read it."""
    cluster = made.cluster
    cluster.start()
    await asyncio.sleep(3.0)
    cluster.keys.configured = True
    await restart([cluster.auto_admin], power_lost=False)
    await asyncio.sleep(3.0)
    assert await create(made, KEY) is None
    assert not has_keys(made)
    await restart(cluster.nodes, power_lost=False)
    await asyncio.sleep(3.0)
    assert not (await create(made, KEY)).error
    assert has_keys(made) == [True]


async def key_of_another_account(made):
    """A table from the time before encryption names it, and the service denies it."""
    cluster, foreign = made.cluster, "arn:aws:kms:us-east-1:111122223333:key/theirs"
    await made.start()
    assert not (await create(made, foreign)).error
    cluster.keys.configured, cluster.keys.denied = True, {foreign}
    await restart([*cluster.nodes, cluster.auto_admin], power_lost=False)
    await asyncio.sleep(10.0)
    assert (all(has_keys(made)), keys_control(made).problem) == (True, "")


STORIES = (
    auto_admin_first,
    first_table_before_the_nodes,
    key_of_another_account,
    replicas_agree,
    disabled_over_restarts,
    disabled_while_running,
    unreachable,
    follower_without_keys,
    prepared_transaction,
    encrypted_in_place,
)
