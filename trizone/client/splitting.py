"""Asks auto-admin for a split and follows it, for the command line and for `trizone.Cluster`."""

from __future__ import annotations

import asyncio
import secrets
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from trizone.client.admin_calls import AdminConnection
from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.cluster.catalog.splits import SPLIT_JOB, SPLIT_METHOD, shown_name
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.cluster.wire import admin_pb2
from trizone.dynamo import keys
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item
from trizone.errors import CommandError
from trizone.local.terminal import printable

POLL_S = 0.05


async def start_split(admin: AdminConnection, name: str, at: object = None, partition: int = 0) -> str:
    """Order a split of TABLE or TABLE/INDEX, and return its job's id. `at` is as for `cut_at`. Raises ApiError."""
    topology = await admin.topology()
    tables = {shown_name(topology, record.table): record.table for record in topology.tables.values()}
    if name not in tables:
        raise validation(f"There is no table or global index {printable(name)}.{suggestion(closest(name, tables))}")
    request = admin_pb2.SplitRequest(
        cluster_id=admin.cluster_id,
        job=f"{SPLIT_JOB}-{secrets.token_hex(6)}",
        table=tables[name].id,
        partition=partition,
        cut=b"" if at is None else cut_at(tables[name], at),
    )
    raise_for_error(await admin.call(SPLIT_METHOD, request, admin_pb2.RecordReply))
    return request.job


async def follow_job(admin: AdminConnection, job_id: str, progress: Callable[[Job], None] = lambda _: None) -> Job:
    """The job once it has ended. `progress` gets each state before that. Raises CommandError."""
    while (job := JOBS.get((await admin.topology()).records, job_id)) is not None:
        if not job.running:
            return job
        progress(job)
        await asyncio.sleep(POLL_S)
    raise CommandError(f"The catalog no longer has the job {job_id}.", code=1)


def cut_at(table: Table, at: object) -> bytes:
    """The row key at which the right child begins. Raises ApiError.

    `at` is a partition key's value, a list of key values in the schema's order, or a key by attribute name. Sort key
    attributes may be left out. A value is plain or an AttributeValue.
    """
    names = table.keys.attributes
    if isinstance(at, Mapping):
        values: Sequence[object] = [at[name] for name in names[: len(at)]] if set(at) == set(names[: len(at)]) else []
    else:
        values = at if isinstance(at, list | tuple) else [at]
    if not len(table.keys.hash) <= len(values) <= len(names):
        optional = f", and optionally {', '.join(table.keys.range)}" if table.keys.range else ""
        raise validation(f"The key must consist of {', '.join(table.keys.hash)}{optional}")
    types = table.attribute_types
    key = canonical_item({name: _typed(name, types[name], value) for name, value in zip(names, values, strict=False)})
    encode = keys.encode_range if table.index_of else keys.encode_sort
    sort = b"".join(encode(types[name], key[name][types[name]]) for name in table.keys.range if name in key)
    if keys.HASH_SIZE + len(sort) > keys.ROW_KEY_SIZE_MAX:
        raise keys.range_key_too_large()
    return keys.index_partition_hash(table.keys, key) + sort


def _typed(name: str, kind: str, value: object) -> dict[str, Any]:
    if isinstance(value, Mapping):
        value = value.get(kind)
    is_scalar = value is not None and not isinstance(value, bool | list | tuple | set | Mapping)
    if not is_scalar or value in ("", b"") or (isinstance(value, bytes) and kind != "B"):
        raise validation(f"The key attribute {name} needs a value of type {kind} that is not empty")
    text = b64encode(value).decode() if isinstance(value, bytes) else str(value)
    if text.encode(errors="replace").decode() != text:
        raise validation(f"The value of the key attribute {name} is not UTF-8")
    return {kind: text}
