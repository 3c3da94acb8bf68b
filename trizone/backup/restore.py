"""Fills a cluster from another one's folder in the archive. It checks everything first, and can be run again."""

from __future__ import annotations

import asyncio
import time
import uuid
from collections import Counter
from functools import partial
from pathlib import Path
from typing import Literal, NamedTuple, TypeAlias, TypeVar

from msgspec.structs import replace

from trizone.backup.copies import (
    POLL_INTERVAL_S,
    CatalogFile,
    checked_client,
    exact_time,
    find_entry,
    latest_state,
    latest_states,
    open_archive,
    own_root,
    shown_time,
)
from trizone.backup.sources import Choice, TablePast, backup_choice, backups_of, newer_objects
from trizone.client.cluster_client import ClusterClient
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
from trizone.local.progress import ProgressCallback, ProgressEvent, ignore_progress
from trizone.local.terminal import counted
from trizone.router.tables.stream_definitions import new_stream

T = TypeVar("T")
JOBS_AT_ONCE = 32
Outcome: TypeAlias = Literal["restored", "earlier", "failed"]
"""How a table's restore ended. "earlier" means at an earlier time than wanted, because the archive is damaged."""


class RestoreOptions(NamedTuple):
    """What to restore, and what becomes of the users' access keys."""

    name: str | None = None
    """A backup's NAME or CLUSTER/NAME. None means the latest state of the only other cluster in the archive."""
    time_ms: int | None = None
    """The time of the tables' items, for a latest state only. None means as late as possible."""
    key_file: Path | None = None
    """The former cluster's key file, which decrypts the users' secret keys."""
    without_keys: bool = False


class RestoreResult(NamedTuple):
    """The name of what was restored, its numbers of tables and users, and the number of tables with each outcome."""

    name: str
    tables: int
    users: int
    outcomes: Counter[Outcome]


class _Plan(NamedTuple):
    """One table's restore. `history` is set if damage may lead to an earlier moment."""

    definition: Table
    choice: Choice
    history: TablePast | None


async def restore_cluster(
    client: ClusterClient, options: RestoreOptions, on_progress: ProgressCallback = ignore_progress
) -> RestoreResult:
    """Restore tables, users and the list of backups, and return once each table is ACTIVE or has failed.

    A table that is missing or damaged, or whose key is refused, does not stop the others: see the result's `outcomes`.
    `on_progress` gets a step for each table, and for each user or backup that is left out.
    """
    with open_archive(client.router_settings) as store:
        async with client.admin() as admin:
            return await _restore(admin, store, client.router_settings, options, on_progress)


async def _restore(
    admin: AdminConnection,
    store: ObjectStore,
    settings: RouterSettings,
    options: RestoreOptions,
    on_progress: ProgressCallback,
) -> RestoreResult:
    name, at = options.name, options.time_ms
    await checked_client(admin, store)
    topology = await admin.topology()
    own = own_root(topology)
    entry = await (find_entry(store, name, own) if name else _only_former_cluster(store, own, settings.archive))
    copy, backups = entry.readable(), await backups_of(store, entry.readable())
    if at is not None and not entry.is_latest:
        raise CommandError(f"The backup {name} has only its own time: leave out the name or --time.")
    users, tables = _reencrypted(copy.users, settings, options, on_progress), _tables_at(copy, at, on_progress)
    _check_level(topology, tables)
    await _check_region(store, copy, settings.region, on_progress)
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
            on_progress(ProgressEvent("warning", warning))
    plans = await _check_keys(store, plans, settings, has_begun=len(plans) < len(tables))
    await _add_users(admin, topology, users, on_progress)
    await _add_backups(admin, store, backups, own, on_progress)
    if copy.root not in ("", own):
        await admin.records.change(RESTORED_FROM, copy.root, partial(_unless_stored, time.time()))
    for table_name, fallback in earlier.items():
        on_progress(ProgressEvent("step", f"{table_name}: {fallback}"))
    outcomes = await _run_jobs(admin, plans, topology, on_progress) + Counter[Outcome]({"earlier": len(earlier)})
    return RestoreResult(entry.name, len(tables), len(users), outcomes)


async def _check_keys(
    store: ObjectStore, plans: list[_Plan], settings: RouterSettings, *, has_begun: bool
) -> list[_Plan]:
    """Return the plans, without a source for each table whose encryption key is refused.

    Raises CommandError if no key works, because the key service may then be the wrong one.
    """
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
    """Refuse vector indexes during an upgrade, because an older process would restore the table without them."""
    for table in tables:
        if table.vector_indexes and not topology.enabled(Feature.VECTOR_INDEXES):
            raise CommandError(
                f"Nothing was restored. Table {table.name} has a vector index, which needs the new version on every "
                "process: finish the upgrade, then try again.",
                code=1,
            )


async def _check_region(store: ObjectStore, copy: CatalogCopy, region: str, on_progress: ProgressCallback) -> None:
    """Warn if the former cluster was in another region. Only latest states name theirs, since after release 288832b."""
    former = copy.region or ((await latest_state(store, copy.root)).copy or copy).region
    if former not in ("", region):
        text = f"the former cluster was in {former}, and this one is in {region}: correct the ARNs in its policies"
        on_progress(ProgressEvent("warning", text))


async def _only_former_cluster(store: ObjectStore, own: str, location: str) -> CatalogFile:
    others = [each for each in await latest_states(store) if each.root != own]
    others = others or [each for each in await latest_states(store, search=True) if each.root != own]
    if len(others) != 1:
        listed = "".join(f" {each.name} was written {shown_time(each.copy.time)}." for each in others if each.copy)
        raise CommandError(
            f"The archive {location} holds {counted(len(others), 'other cluster')}: check the setting archive, and "
            f"name one of the entries of trizone cluster backup --list.{listed}",
            code=1,
        )
    return others[0]


def _tables_at(copy: CatalogCopy, at: int | None, on_progress: ProgressCallback) -> list[Table]:
    tables = [table for table in copy.tables if at is None or table.created * 1000 <= at]
    if copy.tables and not tables:
        raise CommandError("Every table was created after that time; nothing was restored.", code=1)
    for table in copy.tables if len(tables) < len(copy.tables) else ():
        if table not in tables:
            on_progress(ProgressEvent("step", f"{table.name}: left out, because it was created after that time"))
    return tables


def _reencrypted(
    users: tuple[User, ...], settings: RouterSettings, options: RestoreOptions, on_progress: ProgressCallback
) -> list[User]:
    """Return the users with their secrets under this cluster's key."""
    if options.without_keys or not any(user.keys for user in users):
        if options.key_file is not None and not options.key_file.is_file():
            text = f"there is no key file {options.key_file}; it is not needed, because no user has an access key"
            on_progress(ProgressEvent("warning", text))
        return [replace(user, keys=()) for user in users]
    if options.key_file is None:
        raise CommandError(
            "The users' secret keys are encrypted: name the former cluster's key file with --key-file, or restore the "
            "users --without-keys."
        )
    random = SystemRandom()
    try:
        old = read_keyring(options.key_file)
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
    """Return False if an earlier run has restored the table. Raises CommandError if another table has its name."""
    existing = topology.table_named(name)
    if existing is not None and existing.table_id != table_id:
        raise CommandError(
            f"This cluster already has a table {name}; nothing was restored. Restore into a second, empty cluster "
            "with the same archive.",
            code=1,
        )
    return existing is None or bool(existing.loading)


def _definition(table: Table, table_id: str, region: str) -> Table:
    """Return the table to create. A global table becomes a plain one, and a stream is replaced by a new one."""
    now = time.time()
    new = restored_table(table, table.name, table_id, now, Scope.CLUSTER_RESTORE)
    if table.stream and (stream := new_stream({"StreamEnabled": True, "StreamViewType": table.stream.view}, now)):
        kept = table.stream_attachments.get(table.stream.label)
        attached = {stream.label: kept} if kept else {}
        new = replace(new, streams=(replace(stream, dated_shards=True),), stream_attachments=attached)
    return replace(new, scaling=tuple(each for each in table.scaling if each.dimension.region in ("", region)))


async def _add_users(
    admin: AdminConnection, topology: Topology, users: list[User], on_progress: ProgressCallback
) -> None:
    for user in users:
        if user.id not in topology.users:
            request = admin_pb2.UserRequest(cluster_id=admin.cluster_id, name=user.name, definition=encode_user(user))
            raise_for_error(await admin.call("Admin/PutUser", request, admin_pb2.UserReply))
        elif topology.users[user.id].user.created != user.created:
            on_progress(ProgressEvent("step", f"user {user.name}: not restored, because this cluster has its own"))


async def _add_backups(
    admin: AdminConnection, store: ObjectStore, backups: dict[str, Backup], own: str, on_progress: ProgressCallback
) -> None:
    """List the former cluster's backups here, unless they are gone or damaged."""
    listed = BACKUPS.all((await admin.topology()).records)
    for key, backup in backups.items():
        if key in listed:
            continue
        source, damage = await backup_choice(store, backup)
        if source is None:
            on_progress(ProgressEvent("step", f"backup {key}: not listed, because the archive does not hold all of it"))
            continue
        if damage:
            text = f"backup {key}: listed as of {exact_time(source.period.last)}, because {damage}"
            on_progress(ProgressEvent("step", text))
        new = replace(backup.moved_to(source) if damage else backup, available=True, foreign=source.root != own)
        await admin.records.change(BACKUPS, key, partial(_unless_stored, new))


def _unless_stored(new: T, stored: T | None) -> T:
    return stored or new


def _unless_started(new: Job, stored: Job | None) -> Job:
    return stored if stored is not None and (stored.running or stored.started == new.started) else new


async def _run_jobs(
    admin: AdminConnection, plans: list[_Plan], before: Topology, on_progress: ProgressCallback
) -> Counter[Outcome]:
    """Restore the tables, some at a time, and count their outcomes. A job that ran `before` keeps its source."""
    jobs, by_job = JOBS.all(before.records), {restore_job_id(plan.definition.table_id): plan for plan in plans}
    running = {key: plan for key, plan in by_job.items() if key in jobs and jobs[key].running}
    waiting = [plan for key, plan in by_job.items() if key not in running]
    outcomes: Counter[Outcome] = Counter()
    while waiting or running:
        while waiting and len(running) < JOBS_AT_ONCE:
            plan = waiting.pop(0)
            if plan.choice.source is None:
                on_progress(
                    ProgressEvent("step", f"{plan.definition.name}: not restored, because {plan.choice.problem}")
                )
                outcomes["failed"] += 1
            else:
                running[await _start_job(admin, plan.definition, plan.choice.source, plan.choice.problem)] = plan
        await asyncio.sleep(POLL_INTERVAL_S)
        jobs = JOBS.all(records := (await admin.topology()).records)
        for key in [key for key in running if not jobs[key].running]:
            plan = running.pop(key)
            if (earlier := await _fallback(plan, jobs[key])) is not None:
                waiting.append(earlier)
            else:
                outcome, text = _outcome(jobs[key], FALLBACKS.get(records, plan.definition.table_id))
                on_progress(ProgressEvent("step", f"{plan.definition.name}: {text}"))
                outcomes[outcome] += 1
    return outcomes


async def _start_job(admin: AdminConnection, definition: Table, source: ArchivedPeriod, damage: str) -> str:
    """Start a table's job and return its id. The catalog keeps the `damage`, so a repeated restore reports it too."""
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
    """Return a plan for an earlier moment if the job has met damage, and reading the objects here confirms it."""
    if plan.history is None or job.failure_code != ArchiveDamagedError.code:
        return None
    choice = await plan.history.choose(read_data=True)
    return None if choice.source in (None, job.details(Restore).archived) else plan._replace(choice=choice)


def _outcome(job: Job, fallback: str | None) -> tuple[Outcome, str]:
    """Return how a finished job ended, and the words for that. `fallback` explains an earlier time."""
    if job.state != "COMPLETED":
        return "failed", job.note
    if fallback:
        return "earlier", fallback
    return "restored", f"restored as of {exact_time(job.details(Restore).archived.period.last)}"
