"""Stories in which a copy of a node, or of the whole cluster, starts beside its original."""

import asyncio
from copy import deepcopy

from tests.simulation.harness.cluster import AutoAdminMember
from tests.simulation.harness.copies import clone_of
from tests.simulation.identity.world import SAVED_SECONDS, shaped
from tests.support.waiting import until
from trizone.cluster.identity.vouching import MOVE_AFTER_S


async def _is_unharmed(site):
    await site.start()
    await site.put("new")
    assert await site.keys() == {"old", "new"}, "the copy has changed the original"
    await site.syncs_within(10)


async def _writes_through(copy, seconds=MOVE_AFTER_S + 5):
    copy.cluster.start()
    await asyncio.sleep(seconds)
    return await copy.tries("from the copy")


async def a_copy_starts_beside_the_original(site):
    copy = site.copy()
    await _writes_through(copy, 6)
    await _is_unharmed(site)
    for node in copy.cluster.nodes:
        assert "trizone cluster fork" in node.refusal
    assert {each.pid for each in (await copy.status()).processes if each.role == "storagenode"} == {None}
    assert any("refuses router copy-router-1" in text for text in (await site.status()).refusals)


async def a_copy_starts_while_a_node_of_the_original_is_down(site):
    await site.stop(site.c)
    await _writes_through(site.copy())
    await _is_unharmed(site)


async def a_copy_starts_while_the_originals_auto_admin_is_down(site):
    await site.stop(site.admin)
    await _writes_through(site.copy())
    await _is_unharmed(site)


async def a_copy_names_its_auto_admin_alike_and_loses_it(site):
    copy = site.copy()
    copy.router.configure(auto_admins=copy.cluster.auto_admin_addresses + site.cluster.auto_admin_addresses)
    site.network.cut(copy.router.name, site.admin.name)
    await _writes_through(copy, 3)
    await copy.stop(copy.admin)
    await copy.tries("without its auto-admin")
    await _is_unharmed(site)


async def the_original_restarts_beside_a_refused_copy(site):
    copy = site.copy()
    await _writes_through(copy, 2)
    for member in site.cluster.members:
        await site.stop(member)
        await _writes_through(copy, 1)
        await site.start()
    await _is_unharmed(site)


async def a_copy_starts_alone_and_the_original_later(site):
    await site.stop()
    await _both_run(site, site.copy())


async def _both_run(site, copy):
    await copy.start()
    await copy.syncs_within(10)
    await copy.put("from the copy")
    await _is_unharmed(site)
    assert await copy.keys() == {"old", "from the copy"}


async def a_fork_runs_beside_the_original(site):
    copy = site.copy()
    for member in copy.cluster.members:
        member.configure(fork="staging")
    await _both_run(site, copy)
    await asyncio.sleep(SAVED_SECONDS)
    assert [(await each.status()).fork for each in (site, copy)] == ["", "staging"]
    await site.stop(site.a, copy.a)
    copy.a.configure(fork="", auto_admins=site.cluster.auto_admin_addresses)
    copy.a.start()
    assert await until(lambda: copy.a.down, 5), "a fork's disk runs in the original"
    assert "belongs to the fork staging" in copy.a.refusal


async def a_clone_starts_beside_its_original(site):
    clone = clone_of(site.cluster, site.a, "clone")
    for _ in range(3):
        clone.start()
        assert await until(lambda: clone.down, 5), "the clone runs"
    assert "clone at clone:7100: its data directory is a copy of that of storage node node-a at" in clone.refusal
    assert clone.refusal in (await site.status()).refusals
    await _is_unharmed(site)


async def a_clone_starts_while_one_peer_misses_the_original(site):
    site.network.cut(site.a.name, site.b.name)
    clone = clone_of(site.cluster, site.a, "clone")
    for other in (site.a, site.c, site.admin):
        site.network.slow_link(clone.name, other.name, 1.3)
    clone.start()
    assert await until(lambda: clone.down, 10), "the clone runs"
    site.network.mend()
    await _is_unharmed(site)


async def a_clone_reaches_its_peers_only_after_its_start(site):
    clone = clone_of(site.cluster, site.a, "clone")
    for member in site.cluster.members:
        site.network.cut(clone.name, member.name)
    clone.start()
    await asyncio.sleep(3)
    site.network.mend()
    assert await until(lambda: clone.down, 5), "the clone runs"
    await _is_unharmed(site)


async def a_twin_takes_over_from_a_node_that_is_cut_off(site):
    """Both start from one stopped disk, so their incarnations are equal. The original has flushed nothing since."""
    original = next(node for node in site.cluster.nodes if not node.leads)
    await site.stop(original)
    twin = clone_of(site.cluster, original, "twin")
    original.may_be_refused = True
    await site.start()
    await site.syncs_within(5)
    for member in (*site.cluster.members, twin):
        site.network.cut(original.name, member.name)
    twin.start()
    await asyncio.sleep(8)
    site.network.mend()
    await asyncio.sleep(10)
    assert (original.up, twin.up) == (False, True), "the first run that was accepted does not keep the identity"
    assert "took its place" in original.refusal, "the first run is not told that it was replaced"
    site.cluster.nodes[site.cluster.nodes.index(original)] = twin
    await _is_unharmed(site)


@shaped(auto_admins=3)
async def a_clone_of_an_auto_admin_starts(site):
    clone = AutoAdminMember(site.cluster, "clone", 1)
    clone.configure(peers=site.admin._settings.peers)
    clone._state = deepcopy(site.admin._state)
    clone.start()
    await asyncio.sleep(5)
    await clone.crash()
    assert "copy of that of auto-admin at auto-admin:7000" in str(clone.service._member.tasks.error), "the clone runs"
    await site.create("later")
    assert [member.service.waiting_for() for member in site.cluster.auto_admins] == [""] * 3
