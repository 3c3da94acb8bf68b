"""What the stories of cluster backups share: the commands, and tables that can be locked one by one."""

import asyncio
from functools import wraps
from unittest.mock import patch

from tests.simulation.checkers.restores import table_request
from tests.simulation.harness.keys import DEFAULT_KEY
from tests.simulation.identity.world import operator_of, run_story
from tests.simulation.scenarios.scenario import make_table
from tests.support.waiting import until
from trizone.autoadmin.metrics import AutoAdminMetrics
from trizone.cluster.archive.backup_schedule import BACKUP_SCHEDULES
from trizone.cluster.archive.records import BACKUPS, OWN
from trizone.cluster.objects.store import AccessDeniedError
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import unavailable
from trizone.errors import CommandError
from trizone.operator_tools.backup import lease, patience, retention
from trizone.operator_tools.backup.backup import PartialBackupError
from trizone.operator_tools.backup.scheduled import ScheduledBackup, ScheduleOptions
from trizone.toolkit.client.status_model import status_findings
from trizone.toolkit.terminal.progress import ignore_progress

SETTINGS = RouterSettings(cluster_id="any")
STANDSTILL_S = 6


def simulated(*, keys=False, **admin):
    """Make a story a test, with short waits. `admin` are auto-admin's settings."""

    def prepare(cluster):
        cluster.keys.configured = keys
        for member in cluster.auto_admins:
            member.configure(**admin)

    def decorate(story):
        @wraps(story)
        def test():
            with (
                patch.multiple(lease, ABANDONED_AFTER_S=3, STALLED_AFTER_S=3 * STANDSTILL_S),
                patch.object(patience, "STANDSTILL_S", STANDSTILL_S),
                patch.object(retention, "RETRY_WITHIN_S", 2),
            ):
                run_story(1, story, prepare)

        del test.__wrapped__  # pytest would take the story's argument for a fixture
        return test

    return decorate


async def back_up(site, keep=1, on_progress=ignore_progress, **options):
    """Run the schedule, and return the backup's name."""
    run = ScheduledBackup(operator_of(site.cluster), site.cluster.storage.archive, SETTINGS, on_progress)
    created = await run.run(ScheduleOptions(keep, **options))
    return created and created.name


async def outcome(command):
    """Return a command's result or error, so that it can run as a task."""
    try:
        return await command
    except CommandError as error:
        return error


async def back_up_partly(site, keep=1, **options):
    """Run the schedule, which must end with a partial backup, and return that."""
    error = await outcome(back_up(site, keep, **options))
    assert isinstance(error, PartialBackupError), error
    assert error.code == 1
    return error.created


async def kill_backup(site, condition, keep=1):
    """Run the schedule until the condition holds, and end the command without letting it clean up."""
    killed = operator_of(site.cluster)
    run = ScheduledBackup(killed, site.cluster.storage.archive, SETTINGS, ignore_progress)
    task = asyncio.create_task(outcome(run.run(ScheduleOptions(keep))))
    assert await until(lambda: task.done() or condition())
    with patch.object(killed.client, "call", side_effect=unavailable("The process is dead")):
        task.cancel()
        await asyncio.wait([task])


def refusing(site, method, name):
    """Let the archive refuse one kind of call for the backups with this in their name."""
    store = site.cluster.storage.archive
    call = getattr(store, method)

    async def refuse(key, *rest):
        if key.startswith("catalogs/") and name in key:
            raise AccessDeniedError("Permission denied")
        return await call(key, *rest)

    return patch.object(store, method, refuse)


def files(site):
    """Return the keys of the cluster backups by name."""
    keys = (key for key in site.cluster.storage.archive.objects if key.startswith("catalogs/") and key.count("/") == 2)
    return {key.rpartition("/")[2]: key for key in keys}


def records(site):
    return BACKUPS.all(site.cluster.auto_admin.service.topology.records)


def schedule(site):
    return BACKUP_SCHEDULES.get(site.cluster.auto_admin.service.topology.records, OWN)


def damage(site, backup):
    """Remove the objects that list the items of a table's backup."""
    objects = site.cluster.storage.archive.objects
    for key in [key for key in objects if f"/{backup.table.id}/" in key and backup.source.backup in key]:
        del objects[key]


def saved(site):
    """Return the names of the tables that have a record, by the name of their backup."""
    found = {}
    for backup in records(site).values():
        found.setdefault(backup.name, set()).add(backup.table.name)
    return found


async def call(site, operation, **body):
    reply = await site.client.call(operation, body)
    assert reply is not None
    assert not reply.error, reply.body
    return reply.body


async def add_tables(site, *names):
    """Create tables with one item each. With a key service, each has a key of its own."""
    for name in names:
        key = {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": DEFAULT_KEY + name}
        own_key = {"SSESpecification": key} if site.cluster.keys.configured else {}
        await make_table(site.client, table_request(name) | own_key)
        await site.put("old", name)


async def lock(site, *names):
    """Disable the keys of exactly these tables."""
    site.cluster.keys.disabled = {DEFAULT_KEY + name for name in names}
    assert await until(
        lambda: {*names} == {each.table.name for each in site.topology.tables.values() if each.table.key_refusal}
    )


async def findings(site):
    return " ".join(status_findings(await site.status()))


def metric(site, name):
    """Return the values of one of auto-admin's metrics, by its label or ""."""
    samples = (
        each for family in AutoAdminMetrics(site.cluster.auto_admin.service).collect() for each in family.samples
    )
    return {"".join(each.labels.values()): each.value for each in samples if each.name == f"trizone_autoadmin_{name}"}
