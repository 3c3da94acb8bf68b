"""No job that a recovery interrupts succeeds with items missing."""

import asyncio
import json
from unittest.mock import patch

import pytest

from tests.simulation.archive.stories import run
from tests.simulation.checkers.restores import table_request
from tests.simulation.followers.fates import LAGGING, TwoZonesLost
from tests.simulation.scenarios.histories import TABLE, archived_items
from trizone.autoadmin.archive.snapshot import SnapshotCopy
from trizone.autoadmin.recovery.advice import advice
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.recoveries import last_recovery
from trizone.cluster.catalog.setbacks import SETBACKS
from trizone.formats.export_writer import ExportWriter
from trizone.router.backups import restore_job
from trizone.router.jobs.runner import SET_BACK
from trizone.router.transfers import import_jobs


def held(owner, name, copy):
    """Let calls of a coroutine function go on at the moment when the router learns that all tables are set back."""
    original = getattr(owner, name)

    async def late(*arguments, **options):
        catalog = copy.cluster.routers[0].router.catalog
        while len(SETBACKS.all(catalog.topology.records)) < len(catalog.topology.table_names()):
            await catalog.wait_for(catalog.topology.epoch, catalog.topology.version + 1, 1)
        return await original(*arguments, **options)

    return patch.object(owner, name, late)


@pytest.mark.parametrize(
    "offline", [pytest.param(False, marks=pytest.mark.extended), pytest.param(True, marks=pytest.mark.slow)]
)
def test_loads_and_exports_fail_and_a_backup_starts_again(offline):
    async def story(copy, _):
        disaster, survived = TwoZonesLost(copy.cluster, LAGGING, offline), dict(copy.items)
        await copy.back_up()
        ((arn, _, _),) = copy.backups.values()
        await disaster.fall_behind(TABLE)
        await copy.write()
        copy.cluster.storage.buckets["bucket"].objects["in"] = json.dumps({"Item": {"id": {"S": "a"}}}).encode()
        source = {"S3BucketSource": {"S3Bucket": "bucket", "S3KeyPrefix": "in"}, "InputFormat": "DYNAMODB_JSON"}
        with (
            held(restore_job, "open_table", copy),
            held(import_jobs, "finish_load", copy),
            held(ExportWriter, "write", copy),
            patch.object(SnapshotCopy, "step", lambda *_: asyncio.sleep(0.2)),
        ):
            await copy.call("RestoreTableFromBackup", BackupArn=arn, TargetTableName="restored")
            await copy.call(
                "ImportTable", ClientToken="import", TableCreationParameters=table_request("imported"), **source
            )
            await copy.call("ExportTableToPointInTime", TableArn=arn.partition("/backup")[0], S3Bucket="bucket")
            await copy.call("CreateBackup", TableName=TABLE, BackupName="running")
            await asyncio.sleep(4)
            await disaster.strike_and_recover()
        await copy.expect(lambda: not any(job.running for job in JOBS.all(copy.topology.records).values()), "end jobs")
        ends = {job.kind: (job.state, SET_BACK in job.note) for job in JOBS.all(copy.topology.records).values()}
        assert ends == dict.fromkeys(("restore", "import", "export"), ("FAILED", True))
        assert copy.topology.table_named("restored") is None
        report = advice(copy.topology, last_recovery(copy.topology).losses)
        assert "The restore of restored fails: start it again." in report

        await copy.expect(lambda: all(each.available for each in BACKUPS.all(copy.topology.records).values()), "finish")
        (backup,) = (each for each in BACKUPS.all(copy.topology.records).values() if each.name == "running")
        assert await archived_items(copy.world.store, backup.source) == survived
        assert backup.created >= last_recovery(copy.topology).started

    run(story)
