"""Applies the overrides of a restore request. Every function raises ValidationException with DynamoDB's text."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from trizone.api.tables import table_checks as checks
from trizone.api.tables.encryption import key_of
from trizone.api.tables.index_checks import GLOBAL_INDEXES_MAX, LOCAL_INDEXES_MAX, check_names, check_projected
from trizone.api.tables.vector_checks import check_vector_table
from trizone.dynamo.definition.members import index_of, used_attributes
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.table import Index, Table, Throughput


class _Billing(NamedTuple):
    """Whether the restored table has provisioned capacity, and whether the request has a BillingModeOverride."""

    provisioned: bool
    overridden: bool


def with_overrides(table: Table, body: Mapping[str, Any], region: str, account_id: str) -> Table:
    """The restored table as the request wants it. Unused attribute definitions are dropped."""
    mode = body.get("BillingModeOverride", table.billing)
    billing = _Billing(mode == "PROVISIONED", "BillingModeOverride" in body)
    units, maxima = body.get("ProvisionedThroughputOverride"), body.get("OnDemandThroughputOverride")
    table = replace(_with_capacity(table, billing, units, maxima), billing=mode)
    table = replace(
        table,
        local_indexes=_chosen(table.local_indexes, body.get("LocalSecondaryIndexOverride")),
        global_indexes=_global_indexes(table.global_indexes, billing, body.get("GlobalSecondaryIndexOverride")),
        vector_indexes=_chosen(table.vector_indexes, body.get("VectorIndexOverride")),
    )
    _check_indexes(table)
    used = used_attributes(table)
    encryption = body.get("SSESpecificationOverride")
    return replace(
        table,
        attribute_types={name: kind for name, kind in table.attribute_types.items() if name in used},
        on_demand_since=0.0 if billing.provisioned else table.created,
        sse_key=table.sse_key if encryption is None else key_of(encryption, region, account_id),
    )


def _chosen(recorded: tuple[Index, ...], wanted: Sequence[dict[str, Any]] | None) -> tuple[Index, ...]:
    return recorded if wanted is None else tuple(_matched(element, recorded) for element in wanted)


def _global_indexes(
    recorded: Sequence[Index], billing: _Billing, wanted: Sequence[dict[str, Any]] | None
) -> tuple[Index, ...]:
    if wanted is None:
        # Indexes that the request does not list keep their capacity, and need no override of their own.
        return tuple(_with_capacity(index, billing._replace(overridden=False), None, None) for index in recorded)
    return tuple(
        _with_capacity(
            _matched(element, recorded),
            billing,
            element.get("ProvisionedThroughput"),
            element.get("OnDemandThroughput"),
        )
        for element in wanted
    )


def _matched(element: dict[str, Any], recorded: Sequence[Index]) -> Index:
    """Return the source table's index with the requested layout, under the requested name. A namesake is preferred."""
    name = element["IndexName"]
    layout = index_of(element).layout if "ProjectionType" in element["Projection"] else None
    for index in sorted(recorded, key=lambda each: each.name != name):
        if index.layout == layout:
            return replace(index, name=name)
    raise _invalid(
        f"Index {name} does not match a secondary index that existed in the source table and cannot be created "
        "during the restore operation"
    )


def _check_indexes(table: Table) -> None:
    if len(table.local_indexes) > LOCAL_INDEXES_MAX or len(table.global_indexes) > GLOBAL_INDEXES_MAX:
        raise _invalid(f"A table has at most {LOCAL_INDEXES_MAX} local and {GLOBAL_INDEXES_MAX} global indexes")
    check_names(table.indexes)
    if table.vector_indexes:
        check_vector_table(table)
        check_projected(table.indexes)


def _with_capacity[Owner: (Table, Index)](
    owner: Owner, billing: _Billing, units: dict[str, int] | None, maxima: dict[str, int] | None
) -> Owner:
    """Return the table or index with the requested provisioned `units` or on-demand `maxima`.

    Omitted values stay as in the source. A maximum of -1 means that there is none.
    """
    where, maxima = f" for index {owner.name}" if isinstance(owner, Index) else "", maxima or {}
    _check_maxima(maxima, billing, where, has_units=bool(units))
    if not billing.provisioned:
        if units:
            reason = "if BillingMode is overridden to PAY_PER_REQUEST"
            reason = reason if billing.overridden else "unless BillingMode is PROVISIONED"
            raise _invalid(f"Cannot override ProvisionedThroughput {reason}{where}")
        read = maxima.get("MaxReadRequestUnits", owner.on_demand_read)
        write = maxima.get("MaxWriteRequestUnits", owner.on_demand_write)
        return replace(owner, throughput=Throughput(), on_demand_read=read, on_demand_write=write)
    if not units and billing.overridden:
        raise _invalid(f"Must override ProvisionedThroughput if BillingMode is overridden to PROVISIONED{where}")
    # An on-demand source has no units to inherit.
    if not units and not owner.throughput.read:
        raise _invalid(f"Must specify provisioned throughput{where}")
    checks.check_throughput_bounds(units)
    throughput = Throughput(units["ReadCapacityUnits"], units["WriteCapacityUnits"]) if units else owner.throughput
    return replace(owner, throughput=throughput, on_demand_read=-1, on_demand_write=-1)


def _check_maxima(maxima: Mapping[str, int], billing: _Billing, where: str, *, has_units: bool) -> None:
    for member in ("MaxReadRequestUnits", "MaxWriteRequestUnits"):
        if member in maxima and billing.provisioned:
            reason = "when BillingMode is PROVISIONED"
            if billing.overridden:
                reason = "unless BillingModeOverride is PAY_PER_REQUEST"
            elif has_units:
                reason = "when ProvisionedThroughputOverride is present"
            raise _invalid(f"Cannot override {member} for OnDemandThroughput {reason}{where}")
        if maxima.get(member, 1) < 1 and maxima[member] != -1:
            raise _invalid(f"Requested {member} for OnDemandThroughput is outside of valid range")


def _invalid(text: str) -> ApiError:
    return validation(f"Invalid Request: {text}")
