"""Fills a cluster from another one's folder in the archive. It checks everything first, and can be run again."""

from __future__ import annotations

import asyncio
import sys
import time
import uuid
from collections import Counter
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from trizone.backup.copies import (
    POLL_S,
    CatalogFile,
    checked_client,
    exact_time,
    find_entry,
    latest_state,
    latest_states,
    own_root,
    shown_time,
)
from trizone.backup.sources import Choice, TablePast, backup_choice, backups_of, newer_objects
from trizone.client.users import key_file_of, keyring_at
from trizone.cluster.archive.catalog_copy import CatalogCopy
from trizone.cluster.archive.encoding import ArchiveDamagedError, ArchiveKeyError
from trizone.cluster.archive.folder import NotArchivedError, TableFolder
from trizone.cluster.archive.keys import KeyUnavailableError, NoKeyServiceError, unlock_with
from trizone.cluster.archive.records import (
    BACKUPS,
    FALLBACKS,
    RESTORE,
    RESTORED_FROM,
    ArchivedPeriod,
    Backup,
    Restore,
    restore_job_id,
    restored_table,
)
from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.features import Feature
from trizone.cluster.objects.store import ObjectStore
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.security.secrets import SecretError, read_keyring
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.access.user import User, encode_user
from trizone.dynamo.definition.field_rules import Scope
from trizone.dynamo.table import Table
from trizone.errors import CommandError
from trizone.local.terminal import counted, printable
from trizone.router.tables.stream_definitions import new_stream

T = TypeVar("T")
JOBS_AT_ONCE = 32
_FAILED = "could not be restored"
_EARLIER = "went back to an earlier time, because the archive is damaged"


class Keys(NamedTuple):
    """The former cluster's key file, or the choice to drop the access keys."""

    file: Path | None
    drop: bool


class _Plan(NamedTuple):
    """One table's restore. `history` is set if damage may lead to an earlier moment."""

    definition: Table
    choice: Choice
    history: TablePast | None


async def restore_cluster(
    admin: AdminConnection,
    store: ObjectStore,
    settings: RouterSettings,
    name: str | None,
    keys: Keys,
    at: int | None = None,
) -> None:
    """Return once all tables are ACTIVE. `at` is a time in milliseconds.

    Raises CommandError, after restoring the others if a table is missing or damaged, or its key is refused.
    """
    await checked_client(admin, store)
    topology = await admin.topology()
    own = own_root(topology)
    entry = await (find_entry(store, name, own) if name else _only_former_cluster(store, own, settings.archive))
    copy, backups = entry.readable(), await backups_of(store, entry.readable())
    if at is not None and not entry.is_latest:
        raise CommandError(f"The backup {name} has only its own time: leave out the name or --time.")
    users, tables = _reencrypted(copy.users, settings, keys), _tables_at(copy, at)
    _check_level(topology, tables)
    await _check_region(store, copy, settings.region)
    plans, earlier = [], {}
    for table in tables:
        table_id = str(uuid.uuid5(uuid.NAMESPACE_OID, f"{entry.name}/{table.table_id}{'' if at is None else f'/{at}'}"))
        if _is_needed(topology, table.name, table_id):
            history = TablePast(store, copy.root, table, backups, at) if entry.is_latest else None
            key = copy.table_backups.get(table.name, "")
            choice = await (history.choose(read_data=False) if history else backup_choice(store, copy.backups[key]))
            plans.append(_Plan(_definition(table, table_id, settings.region), choice, None if at else history))
        elif fallback := FALLBACKS.get(topology.records, table_id):
            earlier[table.name] = fallback
        if entry.is_latest and (warning := await newer_objects(store, copy.root, table, at)):
            _warn(warning)
    plans = await _check_keys(store, plans, settings, has_begun=len(plans) < len(tables))
    await _add_users(admin, topology, users)
    await _add_backups(admin, store, backups, own)
    if copy.root not in ("", own):
        await admin.records.change(RESTORED_FROM, copy.root, partial(_unless_stored, time.time()))
    for table_name, fallback in earlier.items():
        print(f"{table_name}: {fallback}")
    outcomes = await _run_jobs(admin, plans, topology) + Counter({_EARLIER: len(earlier)})
    if faults := [f"{counted(count, 'table')} {text}." for text, count in outcomes.items() if text]:
        raise CommandError(" ".join(faults), code=1)
    print(f"The cluster has the {counted(len(tables), 'table')} and {counted(len(users), 'user')} of {entry.name}.")


def _warn(text: str) -> None:
    print(printable(f"warning: {text}"), file=sys.stderr)


async def _check_keys(
    store: ObjectStore, plans: list[_Plan], settings: RouterSettings, *, has_begun: bool
) -> list[_Plan]:
    """A table whose key is refused loses its source. Raises CommandError if the key service may be the wrong one."""
    unlock, any_works = unlock_with(settings, SystemClock(), SystemRandom()), has_begun
    refused: dict[str, Choice] = {}
    for definition, (source, _), _history in plans:
        if source is not None:
            folder = TableFolder(store, source.root, source.table, unlock)
            try:
                any_works |= await folder.cipher((await folder.contents(source)).keys) is not None
            except (NoKeyServiceError, KeyUnavailableError) as error:
                raise CommandError(f"Nothing was restored. Table {definition.name}: {error}", code=1) from None
            except ArchiveKeyError as error:
                refused[definition.name] = Choice(None, str(error))
            except (ArchiveDamagedError, NotArchivedError):
                continue  # its job reports that, or finds an earlier moment
    if refused and not any_works:
        raise CommandError(f"Nothing was restored. Table {min(refused)}: {refused[min(refused)].problem}", code=1)
    return [plan._replace(choice=refused.get(plan.definition.name, plan.choice)) for plan in plans]


def _check_level(topology: Topology, tables: list[Table]) -> None:
    """An older process would restore a table without its vector indexes."""
    for table in tables:
        if table.vector_indexes and not topology.enabled(Feature.VECTOR_INDEXES):
            raise CommandError(
                f"Nothing was restored. Table {table.name} has a vector index, which needs the new version on every "
                "process: finish the upgrade, then try again.",
                code=1,
            )


async def _check_region(store: ObjectStore, copy: CatalogCopy, region: str) -> None:
    """Only a latest state names its region, and none of release 288832b."""
    former = copy.region or ((await latest_state(store, copy.root)).copy or copy).region
    if former not in ("", region):
        _warn(f"the former cluster was in {former}, and this one is in {region}: correct the ARNs in its policies")


async def _only_former_cluster(store: ObjectStore, own: str, location: str) -> CatalogFile:
    others = [each for each in await latest_states(store) if each.root != own]
    others = others or [each for each in await latest_states(store, search=True) if each.root != own]
    if len(others) != 1:
        listed = "".join(f"\n  {each.name}, written {shown_time(each.copy.time)}" for each in others if each.copy)
        raise CommandError(
            f"The archive {location} holds {counted(len(others), 'other cluster')}: check the setting archive, and "
            f"name one of the entries of trizone cluster backup --list.{listed}",
            code=1,
        )
    return others[0]


def _tables_at(copy: CatalogCopy, at: int | None) -> list[Table]:
    tables = [table for table in copy.tables if at is None or table.created * 1000 <= at]
    if copy.tables and not tables:
        raise CommandError("Every table was created after that time; nothing was restored.", code=1)
    for table in copy.tables if len(tables) < len(copy.tables) else ():
        if table not in tables:
            print(f"{table.name}: left out, because it was created after that time")
    return tables


def _reencrypted(users: tuple[User, ...], settings: RouterSettings, keys: Keys) -> list[User]:
    """The users with their secrets under this cluster's key."""
    if keys.drop or not any(user.keys for user in users):
        if keys.file is not None and not keys.file.is_file():
            _warn(f"there is no key file {keys.file}; it is not needed, because no user has an access key")
        return [replace(user, keys=()) for user in users]
    if keys.file is None:
        raise CommandError(
            "The users' secret keys are encrypted: name the former cluster's key file with --key-file, or restore the "
            "users --without-keys."
        )
    random = SystemRandom()
    try:
        old = read_keyring(keys.file)
        secrets = {key.id: old.decrypt(key.secret, key.id) for user in users for key in user.keys}
    except SecretError as error:
        raise CommandError(str(error)) from None
    new = keyring_at(key_file_of(settings, None), random)
    return [
        replace(
            user, keys=tuple(replace(key, secret=new.encrypt(secrets[key.id], key.id, random)) for key in user.keys)
        )
        for user in users
    ]


def _is_needed(topology: Topology, name: str, table_id: str) -> bool:
    existing = topology.table_named(name)
    if existing is not None and existing.table_id != table_id:
        raise CommandError(
            f"This cluster already has a table {name}; nothing was restored. Restore into a second, empty cluster "
            "with the same archive.",
            code=1,
        )
    return existing is None or bool(existing.loading)


def _definition(table: Table, table_id: str, region: str) -> Table:
    """A global table becomes one of this region, and its stream a new one."""
    now = time.time()
    new = restored_table(table, table.name, table_id, now, Scope.CLUSTER_RESTORE)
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


async def _add_backups(admin: AdminConnection, store: ObjectStore, backups: dict[str, Backup], own: str) -> None:
    """List the former cluster's backups here, unless they are gone or damaged."""
    listed = BACKUPS.all((await admin.topology()).records)
    for key, backup in backups.items():
        if key in listed:
            continue
        source, damage = await backup_choice(store, backup)
        if source is None:
            print(f"backup {key}: not listed, because the archive does not hold all of it")
            continue
        if damage:
            print(f"backup {key}: listed as of {exact_time(source.period.last)}, because {damage}")
        new = replace(backup.moved_to(source) if damage else backup, available=True, foreign=source.root != own)
        await admin.records.change(BACKUPS, key, partial(_unless_stored, new))


def _unless_stored(new: T, stored: T | None) -> T:
    return stored or new


def _unless_started(new: Job, stored: Job | None) -> Job:
    return stored if stored is not None and (stored.running or stored.started == new.started) else new


async def _run_jobs(admin: AdminConnection, plans: list[_Plan], before: Topology) -> Counter[str]:
    """Print each table's outcome, and count them by what went wrong. A job that ran `before` keeps its source."""
    jobs, by_job = JOBS.all(before.records), {restore_job_id(plan.definition.table_id): plan for plan in plans}
    running = {key: plan for key, plan in by_job.items() if key in jobs and jobs[key].running}
    waiting = [plan for key, plan in by_job.items() if key not in running]
    outcomes: Counter[str] = Counter()
    while waiting or running:
        while waiting and len(running) < JOBS_AT_ONCE:
            plan = waiting.pop(0)
            if plan.choice.source is None:
                print(f"{plan.definition.name}: not restored, because {plan.choice.problem}", flush=True)
                outcomes[_FAILED] += 1
            else:
                running[await _start_job(admin, plan.definition, plan.choice.source, plan.choice.problem)] = plan
        await asyncio.sleep(POLL_S)
        jobs = JOBS.all(records := (await admin.topology()).records)
        for key in [key for key in running if not jobs[key].running]:
            plan = running.pop(key)
            if (earlier := await _fallback(plan, jobs[key])) is not None:
                waiting.append(earlier)
            else:
                outcomes[_show_outcome(jobs[key], FALLBACKS.get(records, plan.definition.table_id))] += 1
    return outcomes


async def _start_job(admin: AdminConnection, definition: Table, source: ArchivedPeriod, damage: str) -> str:
    """The catalog keeps the `damage`, so that a repeated command reports it too."""
    if damage:
        text = f"restored as of {exact_time(source.period.last)}, its last intact time, because {damage}"
        await admin.records.change(FALLBACKS, definition.table_id, lambda _: text)
    restore = Restore(source, definition, {"RestoreDateTime": source.period.last / 1000, "RestoreInProgress": True})
    new = Job(RESTORE, 0, definition.name, time.time()).with_details(restore)
    job = await admin.records.change(JOBS, key := restore_job_id(definition.table_id), partial(_unless_started, new))
    if not damage and job is not None and job.started == new.started:
        await admin.records.change(FALLBACKS, definition.table_id, lambda _: None)
    return key


async def _fallback(plan: _Plan, job: Job) -> _Plan | None:
    """After a job has met damage, read the objects here. Only damage that this confirms leads to another moment."""
    if plan.history is None or job.failure_code != ArchiveDamagedError.code:
        return None
    choice = await plan.history.choose(read_data=True)
    return None if choice.source in (None, job.details(Restore).archived) else plan._replace(choice=choice)


def _show_outcome(job: Job, fallback: str | None) -> str:
    if job.state != "COMPLETED":
        print(f"{job.subject}: {job.note}", flush=True)
        return _FAILED
    text = fallback or f"restored as of {exact_time(job.details(Restore).archived.period.last)}"
    print(f"{job.subject}: {text}", flush=True)
    return _EARLIER if fallback else ""
