"""Merges the settings in another region's definition of a global table into this region's.

`RegionMembership` calls these functions after each exchange, with this region's definition as `local` and the other's
as `remote`, and stores the result.

All regions share time to live, global indexes and billing, and the last writer wins. The settings of a single replica
change only on request (see `router.replica_calls`). Requests and answers travel inside the definitions: a region puts a
request into its `replica_requests`, and the other records the request's stamp in its `answered_stamps`.

So there are two kinds of settings. `with_newer_settings` merges the *shared* ones. `settings_of` and `with_settings`
read and write those of a *single replica*, such as its tags and deletion protection (`ReplicaSettings`).
"""

import msgspec

from trizone.dynamo.regions import AHEAD_MS_MAX, REQUEST_S, settings_of, with_settings
from trizone.dynamo.table import Index, ReplicaAnswer, Table, Throughput


def with_request_served(local: Table, remote: Table, now: float) -> Table:
    """Return `local` with the other region's request to it, if there is a new one, marked as answered.

    The requested settings are applied only if the requester still waits for them, and if the local settings are still
    those that it read. So a request takes effect at most once, and never undoes a later change made here.

    A request without `wanted` only reads the settings. No answer says that a change was declined: the requester sees
    that from the settings that come back.
    """
    request = remote.replica_requests.get(local.region)
    if request is None or request.stamp <= local.answered_stamps.get(remote.region, 0):
        return local
    # A deadline further ahead than a request's timeout plus the allowed skew comes from a wrong clock.
    is_awaited = now < request.deadline <= now + REQUEST_S + AHEAD_MS_MAX / 1000
    if request.wanted and request.expected == settings_of(local) and is_awaited:
        local = with_settings(local, request.wanted)
    return msgspec.structs.replace(local, answered_stamps=local.answered_stamps | {remote.region: request.stamp})


def with_answer(local: Table, remote: Table) -> Table:
    """Return `local` with its request to the other region replaced by that region's settings, once it has answered."""
    request, stamp = local.replica_requests.get(remote.region), remote.answered_stamps.get(local.region, 0)
    if request is None or stamp < request.stamp:
        return local
    return msgspec.structs.replace(
        local,
        replica_requests={region: each for region, each in local.replica_requests.items() if region != remote.region},
        replica_answers=local.replica_answers | {remote.region: ReplicaAnswer(stamp, settings_of(remote))},
    )


def with_newer_settings(local: Table, remote: Table) -> Table:
    """Return `local` with the shared settings of `remote`, if those were changed later.

    If both were changed at the same `settings_changed`, each region keeps its own.
    """
    if remote.settings_changed <= local.settings_changed:
        return local
    return msgspec.structs.replace(
        local.with_derived(_merged_indexes(local, remote)),
        settings_changed=remote.settings_changed,
        attribute_types=remote.attribute_types,
        ttl_attribute=remote.ttl_attribute,
        ttl_changed=remote.ttl_changed,
        billing=remote.billing,
        on_demand_since=remote.on_demand_since,
        throughput=_table_throughput(local, remote),
        scaling=remote.scaling,
        read_overrides=remote.read_overrides,
        on_demand_read=remote.on_demand_read,
        on_demand_write=remote.on_demand_write,
        warm_read=max(local.warm_read, remote.warm_read),
        warm_write=max(local.warm_write, remote.warm_write),
        sse_key=_merged_sse_key(local, remote),
        replica_keys=remote.replica_keys,
        global_version=remote.global_version,
    )


def _merged_sse_key(local: Table, remote: Table) -> str:
    """Return this region's `sse_key`, the ARN of its KMS key, after the merge.

    `replica_keys` is a shared setting that assigns keys to single regions. `encryption` is set if the table is
    encrypted here. The first of these rules that applies decides:

    1. A key that was newly assigned to this region is taken.
    2. A key of this region that is in use is not replaced by another region's key, which the key service here lacks.
    3. A region with an assigned key neither takes another's nor passes its own on.
    4. Otherwise the other region's key is taken.
    """
    assigned = remote.replica_keys.get(local.region)
    if assigned is not None and assigned != local.replica_keys.get(local.region):
        return assigned
    own_region_arn = f":kms:{local.region}:"
    if local.encryption and own_region_arn in local.sse_key and remote.sse_key and own_region_arn not in remote.sse_key:
        return local.sse_key
    return local.sse_key if assigned is not None or remote.region in remote.replica_keys else remote.sse_key


def _table_throughput(local: Table, remote: Table) -> Throughput:
    """Return the table's throughput in this region after the merge.

    `read_overrides` is a shared setting that gives single regions their own read units. A new or changed override for
    this region is applied. Otherwise a region with an override neither takes read units nor passes its own on, unless
    the billing modes differ.
    """
    units = _merged_throughput(local, remote, "", local.throughput, remote.throughput)
    override = remote.read_overrides.get(local.region)
    if override and override != local.read_overrides.get(local.region):
        return msgspec.structs.replace(units, read=override)
    if (override or remote.region in remote.read_overrides) and local.billing == remote.billing:
        return msgspec.structs.replace(units, read=local.throughput.read)
    return units


def _merged_throughput(local: Table, remote: Table, index: str, own: Throughput, other: Throughput) -> Throughput:
    """Return `other`, but keep the units of `own` that auto scaling manages in either region.

    `index` is the name of an index, or "" for the table. If the billing modes differ, nothing is kept.
    """
    dimensions = [target.dimension for target in (*local.scaling, *remote.scaling) if target.dimension.index == index]
    # A dimension with the region "" belongs to no single region, as all those for writes do.
    scaled = {each.direction for each in dimensions if each.region in ("", local.region, remote.region)}
    if not scaled or local.billing != remote.billing:
        return other
    read, write = own.read if "Read" in scaled else other.read, own.write if "Write" in scaled else other.write
    return msgspec.structs.replace(own, read=read, write=write)


def _merged_indexes(local: Table, remote: Table) -> tuple[Index, ...]:
    """Return the other region's global and vector indexes, with this region's state of each.

    Such a *derived* index is stored in a table of its own, whose id is valid in only one region. An index that exists
    here with the same layout and attribute types keeps that table and its backfill state. Any other starts as
    CREATING, with the table id 0, which means that it has no table yet.
    """
    known = {index.name: index for index in local.derived_indexes}
    indexes = []
    for index in remote.derived_indexes:
        if index.status == "DELETING":
            continue
        old = known.get(index.name)
        if old is None or local.layout_of(old) != remote.layout_of(index):
            indexes.append(msgspec.structs.replace(index, table=0, status="CREATING", backfilling=False))
        else:
            indexes.append(
                msgspec.structs.replace(
                    index,
                    table=old.table,
                    status=old.status,
                    backfilling=old.backfilling,
                    throughput=_merged_throughput(local, remote, index.name, old.throughput, index.throughput),
                    warm_read=max(old.warm_read, index.warm_read),
                    warm_write=max(old.warm_write, index.warm_write),
                )
            )
    return tuple(indexes)
