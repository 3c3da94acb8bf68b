"""Structured damage to the files of real processes: a leader, a follower or auto-admin."""

import asyncio
import json
import os
import shutil
from collections import Counter
from itertools import cycle
from random import Random

import pytest

from tests.chaos.harness.damaged_cluster import ADMIN, NODES, damaged_cluster
from tests.chaos.harness.deployment import CURRENT, deployed
from tests.support.damage import logs, pages
from tests.support.damage.pages import Pages, damaged, put_back
from tests.support.endpoint import new_table
from tests.support.launching import finished
from tests.support.waiting import eventually_async
from trizone.cluster.process import EXIT_CANNOT_START

OLDER_FOLDER = "folder: older"
TYPICAL = [
    ("leaf key: flipped", "leader", False),
    ("branch: misdirected", "follower", False),
    ("leaf: zeroed", "follower", False),
    ("file: truncated", "follower", False),  # LMDB crashes on any read beyond the end
    ("last frame: body flipped", "follower", True),
    (OLDER_FOLDER, "follower", True),
    ("leaf: zeroed", ADMIN, False),
]
SHORT = [("leaf key: flipped", "leader", False), (OLDER_FOLDER, "follower", True)]
OUTCOMES = {"repaired", "repaired after a crash", "waiting"}
OF_NODES = [*pages.DAMAGES, *logs.DAMAGES, *[OLDER_FOLDER] * 4]
ROLES = [("leader", False), ("leader", True), ("follower", True), ("follower", False)]
ON_NODES = [(damage, *role) for damage, role in zip(OF_NODES, cycle(ROLES))]
ON_ADMIN = [(damage, ADMIN, False) for damage in pages.DAMAGES if "overflow" not in damage]


def damage_pages(folder, older, pattern, damage, random):
    (path,) = folder.glob(pattern)
    before = Pages((older / path.relative_to(folder)).read_bytes())
    content = path.read_bytes()
    attempts = (damaged(Pages(content), before, damage, random) for _ in range(100))
    put_back(path, next(each for each in attempts if each != content))


async def cut_power_and_damage_log(cluster, victim, holder, older, damage, random):
    """Returns once the victim has stopped, or the partition has a leader without the holder."""
    cluster.kill(victim, holder)
    for name in (victim, holder):
        (cluster.data / name / "boot").write_text("detached")
    if damage == OLDER_FOLDER:
        shutil.rmtree(cluster.data / victim)
        older.rename(cluster.data / victim)
    else:
        logs.damage_log(cluster.data / victim, older, damage, random)
    cluster.spawn(CURRENT, *(name for name in NODES if name != holder and cluster.processes[name].poll()))

    async def is_decided():
        return cluster.processes[victim].poll() or any(each.leader for each in (await cluster.status()).partitions)

    await eventually_async(is_decided, "the victim stops or takes part")


async def change_catalog(cluster, times):
    for protects in (True, False) * times:
        await cluster.http.call("UpdateTable", {"TableName": cluster.table, "DeletionProtectionEnabled": protects})


async def trial(cluster, damage, role, third_lags):
    await cluster.new_table()
    for text in "ab":  # fills more than a segment
        await cluster.put(range(240), text)
    partition, random = await cluster.on_disk(), Random(f"{damage} {role}")
    follower, third = (name for name in NODES if name != partition.leader)
    victim, holder = (partition.leader, follower) if role == "leader" else (follower, partition.leader)
    await change_catalog(cluster, 30 * (role == ADMIN))  # its store needs several pages
    older = cluster.copy_of(ADMIN if role == ADMIN else victim)
    await cluster.put(range(240, 250), "c")
    if damage == OLDER_FOLDER:
        await scrubbed(cluster, victim)  # attesters hear of the flush meanwhile
    cluster.kill(*[third] * third_lags)
    await cluster.put(range(200, 260), "d")
    await cluster.in_step(3 - third_lags)
    logged = len(cluster.log(victim))
    if role == ADMIN:
        await change_catalog(cluster, 5)  # its pages must differ from the older ones
        await cluster.stop(ADMIN)
        damage_pages(cluster.data / ADMIN, older, "state/data.mdb", damage, random)
    elif damage in pages.DAMAGES:
        damage_pages(cluster.data / victim, older, f"partitions/{partition.partition:016x}-*/data.mdb", damage, random)
    else:
        await cut_power_and_damage_log(cluster, victim, holder, older, damage, random)
    await cluster.revive()
    cluster.spawn(CURRENT, *(name for name, process in cluster.processes.items() if process.poll() in (0, -9)))
    assert await cluster.reads_are_right()
    await cluster.put(range(260, 270), "e")  # only a write meets a damaged free list
    await scrubbed(cluster, victim)
    await cluster.in_step()
    assert await cluster.reads_are_right()
    assert len(cluster.exits) <= 1
    if cluster.exits:
        return "waiting" if cluster.exits == [EXIT_CANNOT_START] else "repaired after a crash"
    return "repaired" if "rebuilt" in cluster.log(victim)[logged:] else "harmless"


async def scrubbed(cluster, name):
    """Wait for a whole scrub that begins from now on, and for auto-admin."""
    seen = set()

    async def is_over():
        await cluster.revive()
        seen.add(await cluster.scrubs(name))
        return len(seen) > 2 and await cluster.gauge("nodes_live") == len(NODES)

    await eventually_async(is_over, "a scrub")


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("trials", "expected"),
    [
        pytest.param(SHORT, {"repaired", "waiting"}, id="short", marks=pytest.mark.extended),
        pytest.param(TYPICAL, OUTCOMES, id="typical", marks=pytest.mark.rotating),
        pytest.param(ON_NODES, OUTCOMES, id="nodes", marks=pytest.mark.soak(minutes=8)),
        pytest.param(ON_ADMIN, {"waiting"}, id="admin", marks=pytest.mark.soak(minutes=5)),
    ],
)
async def test_damage_to_one_process_costs_no_item(trials, expected, tmp_path, report):
    outcomes = Counter()
    async with damaged_cluster(tmp_path) as cluster:
        for each in trials:
            print(*each, end=": ", flush=True)
            print(outcome := await trial(cluster, *each))
            outcomes[outcome] += 1
    report.say(f"{len(trials)} damages: {dict(outcomes)}")
    assert outcomes.keys() >= expected


@pytest.mark.slow
@pytest.mark.parametrize("is_another_boot", [False, True])
async def test_an_operator_can_start_a_node_whose_log_is_older_than_its_store(is_another_boot, tmp_path):
    async with damaged_cluster(tmp_path) as cluster:
        await cluster.new_table()
        await cluster.put(range(100), "a")
        await cluster.on_disk()
        older, folder = cluster.copy_of("a"), cluster.data / "a"
        await cluster.put(range(100, 110), "b")
        await cluster.in_step()
        cluster.kill(*NODES)
        shutil.rmtree(folder / "log")
        (older / "log").rename(folder / "log")
        if is_another_boot:
            (folder / "boot").write_text("detached")
        command = ("node", "recover", "a", "--config", str(cluster.data / "config/a.toml"), "--accept-loss")
        identity = (folder / "identity.json").read_bytes()
        assert "Nothing was changed" in finished(*command).stderr
        assert "no replica 2" in finished(*command, "--unsafe", "--partition", "1=2").stderr
        assert (folder / "identity.json").read_bytes() == identity
        assert "1 partition may be newer" in finished(*command, "--unsafe").stdout
        cluster.spawn(CURRENT, *NODES)
        await cluster.in_step()
        assert await cluster.reads_are_right()
        assert (cluster.exits, len(list(folder.glob("trash/*")))) == ([], 1)


@pytest.mark.slow
@pytest.mark.parametrize(("damage", "options"), [("older state", ()), ("truncated store", ("--tls",))])
async def test_the_status_says_why_a_member_of_auto_admin_has_stopped(damage, options, tmp_path):
    async with deployed(CURRENT, tmp_path / "data", "--auto-admins", "3", *options) as (cluster,):
        victim = cluster.names("autoadmin")[0]
        state, older = cluster.data / victim / "state", tmp_path / "older"

        async def status():
            config = str(cluster.data / "config/router-1.toml")
            return json.loads((await asyncio.to_thread(finished, "status", "--json", "--config", config)).stdout)

        async def all_have_applied():
            return len({each["applied"] for each in (await status())["auto_admins"]}) == 1

        await cluster.stop(victim)
        if damage == "older state":
            shutil.copytree(state, older)
            await cluster.start(CURRENT, victim)
            client = cluster.client("maker")
            for name in ("first", "second"):  # its reply to the first has arrived once it has the second
                await client.call("CreateTable", new_table(name, "id:S"))
                await eventually_async(all_have_applied, "all members have the table")
            await client.close()
            await cluster.stop(victim)
            shutil.rmtree(state)
            older.rename(state)
        else:
            os.truncate(state / "data.mdb", 5000)
        cluster.spawn(CURRENT, victim)
        assert await cluster.exit_code(victim) == EXIT_CANNOT_START
        (problem,) = (each for each in (await status())["problems"] if each["state"] == "stopped")
        assert problem["node"] == cluster.settings[victim]["listen"]
        assert f"move the folder {state} away" in problem["remedy"]
        assert await cluster.gauge("nodes_failed") == 1
        shutil.rmtree(state)
        await cluster.start(CURRENT, victim)
        await cluster.reaches("nodes_failed", 0)
        assert "stopped" not in [each["state"] for each in (await status()).get("problems", ())]
