"""SearchVectors: the rows of a vector index that are nearest to a vector, from all partitions that may have them.

Each partition returns its nearest rows, and `BestHits` merges them. A partition whose reply was cut short leaves a
*remainder*, which is read as long as it may hold a better row.
"""

from functools import partial
from typing import Any, Final

from trizone.api.members import row_range
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.failures import error_of
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_current_wording, unusable_index, validation
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.expressions.search_condition import resolve_search_condition
from trizone.dynamo.keys import index_partition_hash
from trizone.dynamo.table import Index, Table
from trizone.dynamo.vectors.floats import FLOAT_SIZE
from trizone.dynamo.vectors.rows import filter_hash
from trizone.router.access.permissions import on_search
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, StalePlanError, Work
from trizone.router.core.request_weight import Weight
from trizone.router.items.search_vector import search_vector
from trizone.router.items.tables import with_table
from trizone.router.reads.nearest import BestHits
from trizone.router.reads.range_reader import query_call

TOP_K_MAX: Final = 100
ROUND_BYTES: Final = 1 << 20
"""Of the replies that a search asks for at once. The partitions share it, but each may send one hit."""


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a SearchVectors request. Raises ApiError."""
    if (top_k := body["TopK"]) > TOP_K_MAX:
        raise validation(
            f"Provided TopK value '{top_k}' is out of valid range. "
            f"The value must be between 1 and {TOP_K_MAX} inclusive"
        )
    try:
        compiled = compile_request("SearchVectors", body)
    except ApiError as error:
        raise in_current_wording(error) from None
    vector = search_vector(body["SearchVector"])

    def for_table(table: Table) -> Plan:
        index = _searchable(table, body["IndexName"])
        space = index.vector
        assert space is not None
        if (dimensions := len(vector) // FLOAT_SIZE) != space.dimensions:
            raise validation(
                f"Input search vector dimension {dimensions} does not match vector index dimension {space.dimensions}"
            )
        wanted = resolve_search_condition(compiled.key_condition, compiled.values, index, table.attribute_types)
        keys = ALL_KEYS
        # An index with a partition key is searched only under that key's hash.
        if index.keys.hash:
            hashed = index_partition_hash(index.keys, wanted)
            keys = KeyRange.of_hashes(hashed, hashed)
        # The other conditions go to the nodes as hashes of their values, by position in the index's search schema.
        filters = {
            space.schema.index(name): filter_hash(value)
            for name, value in wanted.items()
            if name not in index.keys.hash
        }
        search = storage_pb2.Search(vector=vector, filters=filters)
        rows = context.catalog.topology.table(index.table)
        if rows is None:
            raise StalePlanError

        async def run() -> bytes:
            nearest = BestHits(top_k)
            query = storage_pb2.Query(search=search, projection=compiled.encoded_projection)
            await _ask(context, rows, query, keys, nearest)
            while (remainder := nearest.next_remainder()) is not None:
                # The first round has passed throttling, so later ones are charged but never throttled.
                query.admitted = True
                query.search.after.distance, query.search.after.key = remainder.distance, remainder.key
                await _ask(context, rows, query, remainder.keys, nearest)
            return nearest.body(space, with_capacity=body.get("ReturnConsumedCapacity", "NONE") != "NONE")

        return Work(run)

    return with_table(context, body["TableName"], for_table)


def _searchable(table: Table, name: str) -> Index:
    """Return the vector index of this name. Raises ApiError if it cannot be searched.

    DynamoDB's searches do not know a new index until its backfill begins (AWS's fidelity tests).
    """
    index = next((each for each in table.vector_indexes if each.name == name), None)
    if index is not None and index.status == "CREATING" and index.backfilling:
        raise unusable_index(f"Cannot search backfilling vector index: {name}")
    if index is None or index.status in ("CREATING", "DELETING"):
        raise unusable_index(f"The table does not have the specified index: {name}")
    return index


async def _ask(
    context: RequestContext, rows: Table, query: storage_pb2.Query, keys: KeyRange, nearest: BestHits
) -> None:
    """Add one reply of each partition of the range. `rows` is the index's own table."""
    partitions = context.executor.topology.partitions_of(rows.id)
    count = sum(each.low < keys.high and keys.low < each.high for each in partitions)
    if not count:
        raise StalePlanError  # the index was deleted
    query.limit, query.max_bytes = nearest.missing, max(1, ROUND_BYTES // count)
    await fan_out(context.executor, rows.id, partial(_ask_partition, context, rows, query, keys, nearest), keys)


async def _ask_partition(
    context: RequestContext,
    rows: Table,
    query: storage_pb2.Query,
    keys: KeyRange,
    nearest: BestHits,
    partition: Partition,
) -> None:
    common = KeyRange(max(keys.low, partition.low), min(keys.high, partition.high))
    part = storage_pb2.Query(start=common.low, end=common.high)
    part.MergeFrom(query)
    reply = await context.executor.call(query_call(context, rows, part, partition))
    if reply.HasField("failure"):
        raise error_of(reply.failure)
    nearest.add(common, reply.query)


SPEC = OperationSpec(plan, on_search, "data", row_range, weight=Weight(minimum=ROUND_BYTES))
