"""Faults of the key service, and changes of keys."""

from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any, Final

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.keys import DEFAULT_KEY, OTHER_KEYS

if TYPE_CHECKING:
    from tests.simulation.faults.storm import Storm


async def disabled_key(storm: Storm) -> None:
    """The service refuses a key for a while. Nodes may restart meanwhile, with entries that they have not applied."""
    key = storm.random.choice((DEFAULT_KEY, DEFAULT_KEY, *OTHER_KEYS))
    storm.cluster.keys.disabled.add(key)
    if storm.random.random() < 0.4:
        await storm.node().crash(power_lost=True)
    await storm.last(0.3, 3.0)
    storm.cluster.keys.disabled.discard(key)


async def unreachable_key_service(storm: Storm) -> None:
    """Some nodes cannot reach the service, and one of them loses the keys in its memory."""
    nodes = storm.random.sample(storm.cluster.nodes, storm.random.choice((1, 1, 2, len(storm.cluster.nodes))))
    names = {node.name for node in nodes}
    storm.cluster.keys.cut_off |= names
    await nodes[0].crash(power_lost=storm.random.random() < 0.5)
    if nodes[0].down:
        nodes[0].start()
    await storm.last(1.0, 6.0)
    storm.cluster.keys.cut_off -= names


async def changed_key(storm: Storm) -> None:
    """A table gets another key, and with it a new data key."""
    tables = sorted(record.table.name for record in topology_of(storm.cluster).tables.values() if record.table.name)
    if tables:
        wanted = {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": storm.random.choice(OTHER_KEYS)}
        client = SimulatedClient(storm.cluster, f"keys-{storm.counts['changed key']}")
        await client.call("UpdateTable", {"TableName": storm.random.choice(tables), "SSESpecification": wanted})


async def turn_on_encryption(storm: Storm, seconds: float) -> None:
    """After so long, the nodes and auto-admin are restarted with a key service, one by one."""
    cluster = storm.cluster
    await storm.last(seconds, seconds)
    cluster.keys.configured = True
    cluster.trace.note("the key service is configured")
    for member in [*cluster.nodes, *cluster.auto_admins]:
        await member.crash()
        if member.down:
            member.start()
        await storm.last(0.0, 0.5)


KINDS: Final[dict[str, Callable[[Storm], Coroutine[Any, Any, None]]]] = {
    "disabled key": disabled_key,
    "unreachable key service": unreachable_key_service,
    "changed key": changed_key,
}
