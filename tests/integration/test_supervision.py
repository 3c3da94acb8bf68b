"""An error inside any loop of a service restarts that loop, or stops the service, which then starts again."""

import asyncio
import pkgutil
from collections import defaultdict
from collections.abc import Callable
from itertools import chain, repeat
from unittest.mock import Mock

import boto3
import pytest

from tests.integration.backups.transfers import ended, items, new_table
from tests.support.endpoint import LIVE_EXPORTS
from tests.support.waiting import eventually_async
from trizone import Cluster
from trizone.cluster.net.memory_transport import MemoryNetwork
from trizone.cluster.runtime import tasks
from trizone.testing.embedded import services
from trizone.testing.embedded.services import Services

pytestmark = pytest.mark.extended

RESTARTING = {
    "router.jobs.runner.JobRunner._watch_catalog": "job_watch",
    "router.service.watch_policies": "policy_watch",
    "cluster.clients.catalog.CatalogClient._follow": "catalog_watch",
    "cluster.faults.agent.FaultAgent._watch": "fault_agent",
    "autoadmin.catalog_sender.CatalogSender.run": "catalog_push",
    "storagenode.control.admin_session.AdminSession._report": "report",
    "storagenode.control.admin_session.AdminSession._tick": "report_timer",
}
OF_AUTO_ADMIN = (
    "autoadmin.executor.Control.run",
    "autoadmin.levels.Levels.run",
    "autoadmin.service.run_periodically",
    "autoadmin.archive.service.ArchiveService.run",
    "autoadmin.consensus.gathering.Gathering._run_beats",
    "autoadmin.consensus.member.AdminMember._run_deadlines",
    "autoadmin.consensus.replicated_log.ReplicatedLog.run",
)


class BugError(Exception):
    pass


class Loops:
    """Raises an error inside a running loop, at the point where it waits."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *names: str) -> None:
        self.running: dict[str, list[asyncio.Task]] = defaultdict(list)
        self._doomed: set[asyncio.Task] = set()
        monkeypatch.setattr(services, "RESTART_S", 0)
        monkeypatch.setattr(tasks, "PAUSE_MIN_S", 0.001)
        for name in names:
            monkeypatch.setattr(f"trizone.{name}", self.watched(name, pkgutil.resolve_name(f"trizone.{name}")))

    def watched(self, name: str, loop: Callable) -> Callable:
        async def run(*arguments):
            self.running[name].append(task := asyncio.current_task())
            try:
                return await loop(*arguments)
            except asyncio.CancelledError:
                if task not in self._doomed:
                    raise
                self._doomed.remove(task)
                task.uncancel()
                raise BugError(name) from None
            finally:
                self.running[name].remove(task)

        return run

    async def fail(self, name: str) -> None:
        """Return once the loop has failed and as many of its kind run as before."""
        await eventually_async(lambda: self.running[name])
        count, task = len(self.running[name]), self.running[name][0]
        self._doomed.add(task)
        task.cancel()
        await eventually_async(lambda: not self._doomed and len(self.running[name]) >= count)


def fail_once(monkeypatch: pytest.MonkeyPatch, name: str) -> list[tuple]:
    """Make the first call of a coroutine function raise. Returns the list of its calls."""
    calls, work = [], pkgutil.resolve_name(f"trizone.{name}")

    async def run(*arguments):
        calls.append(arguments)
        if len(calls) == 1:
            raise BugError(name)
        return await work(*arguments)

    monkeypatch.setattr(f"trizone.{name}", run)
    return calls


async def assert_serves(cluster: Services) -> None:
    def use() -> dict:
        client = boto3.client(
            "dynamodb",
            endpoint_url=f"http://{cluster.router.address}",
            region_name="us-east-1",
            aws_access_key_id="any",
            aws_secret_access_key="any",
        )
        client.create_table(
            TableName="after",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        client.get_waiter("table_exists").wait(TableName="after", WaiterConfig={"Delay": 0.05, "MaxAttempts": 400})
        client.put_item(TableName="after", Item={"id": {"S": "a"}})
        return client.get_item(TableName="after", Key={"id": {"S": "a"}}, ConsistentRead=True)["Item"]

    await eventually_async(lambda: cluster.auto_admin.live_nodes == 3)
    assert await asyncio.to_thread(use) == {"id": {"S": "a"}}


async def test_restarting_loops_are_counted_and_run_again(tmp_path, monkeypatch):
    loops = Loops(monkeypatch, *RESTARTING)
    async with Services("us-east-1", tmp_path) as cluster:
        before = [*cluster.nodes, cluster.auto_admin]
        for name, label in RESTARTING.items():
            restarts = tasks.RESTARTS[label]
            await loops.fail(name)
            assert tasks.RESTARTS[label] == restarts + 1, name
        await assert_serves(cluster)
        assert [*cluster.nodes, cluster.auto_admin] == before


@pytest.mark.parametrize(
    ("name", "label"),
    [
        ("replicator.service.Replicator._membership_round", "region_membership"),
        ("replicator.horizon.Horizon.round", "region_horizon"),
        ("replicator.service.Replicator._scrub", "region_scrub"),
    ],
)
async def test_a_replicators_round_runs_again(tmp_path, monkeypatch, name, label):
    calls, restarts = fail_once(monkeypatch, name), tasks.RESTARTS[label]
    async with Services("us-east-1", tmp_path, MemoryNetwork(), {"peers": ("eu-west-1=elsewhere:7000",)}):
        await eventually_async(lambda: len(calls) > 1)
    assert tasks.RESTARTS[label] == restarts + 1


@pytest.mark.rotating
def test_a_job_a_link_and_a_tables_archiver_finish_their_work(tmp_path, monkeypatch):
    loops = {
        "job": "router.jobs.runner.JobRunner._own",
        "region_link": "replicator.link.Link.run",
        "table_archiver": "autoadmin.archive.table_archiver.TableArchiver.run",
    }
    before = tasks.RESTARTS.copy()
    for name in loops.values():
        fail_once(monkeypatch, name)
    (tmp_path / "buckets/mine").mkdir(parents=True)
    with Cluster(settings={"archive": tmp_path.as_uri(), **LIVE_EXPORTS}, other_regions=["eu-west-1"]) as cluster:
        home, away = (cluster.client(region=region) for region in cluster.regions)
        arn = new_table(home, 1)
        table = arn.rpartition("/")[2]
        assert ended(home, home.export_table_to_point_in_time(TableArn=arn, S3Bucket="mine"))["ItemCount"] == 1
        backup = home.create_backup(TableName=table, BackupName="first")["BackupDetails"]["BackupArn"]
        asyncio.run(eventually_async(lambda: "AVAILABLE" in str(home.describe_backup(BackupArn=backup))))
        stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
        home.update_table(TableName=table, StreamSpecification=stream)
        home.update_table(TableName=table, ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])
        away.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 400})
        asyncio.run(eventually_async(lambda: items(away, table)))
    assert tasks.RESTARTS - before == dict.fromkeys(loops, 1)


async def test_a_router_keeps_looking_for_a_new_certificate(tmp_path, monkeypatch):
    https, restarts = Mock(), tasks.RESTARTS["https_certificate"]
    https.refresh.side_effect = chain([BugError], repeat(None))
    monkeypatch.setattr("trizone.router.service.HttpsContext", lambda *_: https)
    monkeypatch.setattr("trizone.router.service.REFRESH_SECONDS", 0.01)
    async with Services("us-east-1", tmp_path, router_settings={"https_certificate": "any", "https_key": "any"}):
        await eventually_async(lambda: https.refresh.call_count > 1)
    assert tasks.RESTARTS["https_certificate"] == restarts + 1


async def test_each_loop_of_auto_admin_is_essential(tmp_path, monkeypatch, caplog):
    loops = Loops(monkeypatch, *OF_AUTO_ADMIN)
    async with Services("us-east-1", tmp_path) as cluster:
        for name in OF_AUTO_ADMIN:
            failed = cluster.auto_admin
            await loops.fail(name)
            await eventually_async(
                lambda failed=failed: cluster.auto_admin is not failed and cluster.auto_admin.serving
            )
            with pytest.raises(BugError, match=name):
                await failed.run()
            assert f"BugError: {name}" in caplog.text
        await assert_serves(cluster)


@pytest.mark.rotating
async def test_each_loop_of_a_storage_node_is_essential(tmp_path, monkeypatch):
    loops, run = Loops(monkeypatch), services.StorageNode.run

    async def run_watched(node) -> None:
        if node.settings.zone == "us-east-1a":
            node.assembly.loops = [loops.watched(str(number), loop) for number, loop in enumerate(node.assembly.loops)]
        await run(node)

    monkeypatch.setattr(services.StorageNode, "run", run_watched)
    async with Services("us-east-1", tmp_path) as cluster:
        others = cluster.nodes[1:]
        await eventually_async(lambda: cluster.nodes[0].parts.guard.is_upgraded)  # the loop that marks it then ends
        names = [name for name, running in loops.running.items() if running]
        assert len(names) > 10
        for name in names:
            failed = cluster.nodes[0]
            await loops.fail(name)
            await eventually_async(lambda failed=failed: cluster.nodes[0] is not failed)
            assert repr(failed.tasks.error) == f"BugError({name!r})"
        await assert_serves(cluster)
        assert cluster.nodes[1:] == others
