"""Fills a cluster from another one's folder in the archive. It checks everything first, and can be run again."""

from __future__ import annotations

import asyncio
import contextlib
import time
import uuid
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from trizone.admin_calls import AdminConnection
from trizone.cluster.admin_client import raise_for_error
from trizone.cluster.archive.catalog_copy import LATEST, CatalogCopy, copy_of
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.folder import TableFolder
from trizone.cluster.archive.records import BACKUPS, RESTORE, ArchivedPeriod, Restore, restore_job_id, restored_table
from trizone.cluster.jobs import JOBS, Job
from trizone.cluster.objects.store import ObjectStore
from trizone.cluster.random_source import SystemRandom
from trizone.cluster.sealing import SealError, read_keyring
from trizone.cluster.settings import RouterSettings
from trizone.cluster.topology import Topology
from trizone.cluster.wire import admin_pb2
from trizone.cluster_backups.copies import POLL_S, checked_client, copy_names, read_copy, shown_time
from trizone.dynamo.table import Table
from trizone.dynamo.user import User, encode_user
from trizone.errors import CommandError
from trizone.router.tables.stream_definitions import new_stream
from trizone.terminal import counted
from trizone.users import key_file_of, keyring_at

T = TypeVar("T")
JOBS_AT_ONCE = 32
_KEPT = (
    *("ttl_attribute", "recovery_days", "deletion_protection", "table_class", "throttling", "tags"),
    *("resource_policy", "policy_revision", "warm_read", "warm_write"),
)
"""The settings that a cluster restore keeps, beyond those of DynamoDB's restores."""


class Keys(NamedTuple):
    """The former cluster's key file, or the choice to drop the access keys."""

    file: Path | None
    drop: bool


async def restore_cluster(
    admin: AdminConnection, store: ObjectStore, settings: RouterSettings, name: str | None, keys: Keys
) -> None:
    """Return once all tables are ACTIVE. Raises CommandError, after restoring the others if a table is missing."""
    await checked_client(admin, store)
    topology = await admin.topology()
    name = name or await _only_former_cluster(store, topology)
    copy = await read_copy(store, name)
    users = _resealed(copy.users, settings, keys)
    restores, missing = [], []
    for table in copy.tables:
        table_id = str(uuid.uuid5(uuid.NAMESPACE_OID, f"{name}/{table.table_id}"))
        if (source := await _source(store, copy, table)) is None:
            missing.append(table.name)
        elif _is_needed(topology, table.name, table_id):
            summary = {"RestoreDateTime": source.period.last / 1000, "RestoreInProgress": True}
            restores.append(Restore(source, _definition(table, table_id, settings.region), {**summary}))
    await _add_users(admin, topology, users)
    await _add_backups(admin, store, copy)
    failed = await _run_jobs(admin, restores)
    for table_name in missing:
        print(f"{table_name}: not restored, because the archive has no intact backup or recovery window of it")
    if failed or missing:
        raise CommandError(f"{counted(failed + len(missing), 'table')} could not be restored.", code=1)
    print(f"The cluster has the {counted(len(copy.tables), 'table')} and {counted(len(users), 'user')} of {name}.")


async def _only_former_cluster(store: ObjectStore, topology: Topology) -> str:
    own = LATEST + copy_of(topology, 0).root
    names = [name for name in await copy_names(store) if name.startswith(LATEST) and name != own]
    if len(names) != 1:
        raise CommandError(
            f"The archive holds {counted(len(names), 'other cluster')}: check the setting archive, and name one of the "
            "entries of trizone cluster backup --list.",
            code=1,
        )
    return names[0]


def _resealed(users: tuple[User, ...], settings: RouterSettings, keys: Keys) -> list[User]:
    """The users with their secrets under this cluster's key."""
    if keys.drop or not any(user.keys for user in users):
        return [replace(user, keys=()) for user in users]
    if keys.file is None:
        raise CommandError(
            "The users' secret keys are sealed: name the former cluster's key file with --key-file, or restore the "
            "users --without-keys."
        )
    random = SystemRandom()
    try:
        old = read_keyring(keys.file)
        secrets = {key.id: old.open(key.secret, key.id) for user in users for key in user.keys}
    except SealError as error:
        raise CommandError(str(error)) from None
    new = keyring_at(key_file_of(settings, None), random)
    return [
        replace(user, keys=tuple(replace(key, secret=new.seal(secrets[key.id], key.id, random)) for key in user.keys))
        for user in users
    ]


async def _source(store: ObjectStore, copy: CatalogCopy, table: Table) -> ArchivedPeriod | None:
    """The table in the cluster backup, or else at the last time that the archive holds."""
    with contextlib.suppress(ArchiveDamagedError):
        manifest = await TableFolder(store, copy.root, table.id).manifest()
        key = copy.table_backups.get(table.name)
        source = ArchivedPeriod.at(copy.root, table.id, manifest.latest) if key is None else copy.backups[key].source
        if source is not None and manifest.covers(source.period):
            return source
    return None


def _is_needed(topology: Topology, name: str, table_id: str) -> bool:
    existing = topology.table_named(name)
    if existing is not None and existing.table_id != table_id:
        raise CommandError(f"This cluster already has a table {name}; nothing was restored.", code=1)
    return existing is None or bool(existing.loading)


def _definition(table: Table, table_id: str, region: str) -> Table:
    """A global table becomes one of this region, and its stream a new one."""
    now = time.time()
    new = replace(restored_table(table, table.name, table_id, now), **{name: getattr(table, name) for name in _KEPT})
    if table.stream and (stream := new_stream({"StreamEnabled": True, "StreamViewType": table.stream.view}, now)):
        kept = table.stream_attachments.get(table.stream.label)
        attached = {stream.label: kept} if kept else {}
        new = replace(new, streams=(replace(stream, dated_shards=True),), stream_attachments=attached)
    return replace(new, scaling=tuple(each for each in table.scaling if each.dimension.region in ("", region)))


async def _add_users(admin: AdminConnection, topology: Topology, users: list[User]) -> None:
    for user in users:
        if user.id not in topology.users:
            request = admin_pb2.UserRequest(cluster_id=admin.cluster_id, name=user.name, definition=encode_user(user))
            raise_for_error(await admin.call("Admin/PutUser", request, admin_pb2.UserReply))
        elif topology.users[user.id].user.created != user.created:
            print(f"user {user.name}: not restored, because this cluster has its own")


async def _add_backups(admin: AdminConnection, store: ObjectStore, copy: CatalogCopy) -> None:
    """List the former cluster's backups here, unless it has deleted them since."""
    for key, backup in copy.backups.items():
        with contextlib.suppress(ArchiveDamagedError):
            source = backup.source
            if source and (await TableFolder(store, source.root, source.table).manifest()).covers(source.period):
                await admin.records.change(BACKUPS, key, partial(_unless_stored, backup))


def _unless_stored(new: T, stored: T | None) -> T:
    return stored or new


def _unless_started(new: Job, stored: Job | None) -> Job:
    return stored if stored is not None and (stored.running or stored.started == new.started) else new


async def _run_jobs(admin: AdminConnection, waiting: list[Restore]) -> int:
    """Print each table's outcome, and return the number of failures."""
    running: list[str] = []
    failed = 0
    while waiting or running:
        while waiting and len(running) < JOBS_AT_ONCE:
            restore = waiting.pop(0)
            running.append(restore_job_id(restore.definition.table_id))
            new = Job(RESTORE, 0, restore.definition.name, time.time()).with_details(restore)
            await admin.records.change(JOBS, running[-1], partial(_unless_started, new))
        await asyncio.sleep(POLL_S)
        jobs = JOBS.all((await admin.topology()).records)
        for job in (jobs[key] for key in running if not jobs[key].running):
            failed += job.state != "COMPLETED"
            as_of = shown_time(job.details(Restore).archived.period.last / 1000)
            print(f"{job.subject}: {f'restored as of {as_of}' if job.state == 'COMPLETED' else job.note}", flush=True)
        running = [key for key in running if jobs[key].running]
    return failed
