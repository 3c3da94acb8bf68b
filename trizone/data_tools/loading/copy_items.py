"""Copies the items of one table, page by page. A page is written while the next is read, and then checkpointed."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from typing import Any

import orjson

from trizone.api.bulk_put import BulkWrite, put_of
from trizone.data_tools.loading.copy_checkpoint import ItemCounts, TableProgress
from trizone.data_tools.loading.copy_destination import CopyDestination
from trizone.data_tools.loading.loading import CONNECTIONS, BatchedWrite, batches_of
from trizone.data_tools.loading.seen_keys import SeenKeys
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError, suppress_api_errors, validation
from trizone.dynamo.expiry import expires_at, is_expired, needle_of
from trizone.dynamo.keys import validate_index_keys
from trizone.dynamo.values import canonical_item
from trizone.errors import CommandError
from trizone.toolkit.client.router_client import client_error
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent


class ItemCopy:
    """Writes the source's items to the destination table, and counts them in `progress`.

    `actual` is the destination's current schema: a table that the copy has created gets its global indexes and its time
    to live only after the items. With `keeps_items`, no existing item is replaced.
    """

    def __init__(
        self,
        destination: CopyDestination,
        actual: TableSpec,
        progress: TableProgress,
        on_progress: ProgressCallback,
        *,
        keeps_items: bool,
    ) -> None:
        self._destination = destination
        self._progress = progress
        self._on_progress = on_progress
        self._client = destination.client
        self._name = destination.name
        self._keeps_items = keeps_items
        final = destination.schema if progress.created else actual
        self._table = actual.table
        self._final_table = final.table
        self._ttl_attribute = final.ttl_attribute

    def run(self, pages: Iterator[dict[str, Any]], on_page: Callable[[], None]) -> None:
        """Write the pages, and call `on_page` after each is in the progress. A failure closes the client."""
        page = next(pages, None)
        with ThreadPoolExecutor(CONNECTIONS) as pool, closing(SeenKeys()) as seen:
            try:
                while page is not None:
                    self._destination.check_identity(self._progress.destination_id)
                    sent, counts = self._send(page["Items"], pool, seen)
                    try:
                        following = next(pages, None)
                    except CommandError:  # the source has failed, but the page that was sent can still be checkpointed
                        self._finish(page, sent, counts, on_page)
                        raise
                    self._finish(page, sent, counts, on_page)
                    page = following
            except BaseException:
                self._client.close()
                raise

    def _send(
        self, items: list[Any], pool: ThreadPoolExecutor, seen: SeenKeys
    ) -> tuple[list[Future[bool | None]], ItemCounts]:
        """Start the writes of a page. A result is true for an item that was there already."""
        counts = ItemCounts()
        puts: list[BulkWrite] = []
        now = int(time.time())
        needle = needle_of(self._ttl_attribute)  # finds the attribute in an encoded item
        for item in items:
            try:
                put = put_of(self._table, item)
            except ApiError as error:
                if self._is_present(item):  # an earlier copy wrote it before the index was added
                    counts.copied += 1
                else:
                    counts.refused += 1
                    self._report_refused(item, error)
                continue
            key = orjson.dumps([item[name] for name in self._table.keys.attributes])
            if seen.collides(self._name, put.key, key):  # an emulator may keep both 1 and 1.0
                counts.refused += 1
                self._report_refused(item, validation("Another item has the same key in another spelling"))
                continue
            puts.append(put)
            expiry = expires_at(put.item, self._ttl_attribute, needle) or 0
            if is_expired(expiry, now):
                counts.expired += 1
            try:
                validate_index_keys(self._final_table, item)
            except ApiError:
                counts.unindexed += 1  # it is copied, but an index that is added later will leave it out
        counts.copied += len(puts)
        if self._keeps_items:
            return [pool.submit(self._put_unless_present, put) for put in puts], counts
        batches = batches_of(BatchedWrite(self._name, put) for put in puts)
        return [pool.submit(self._client.write_all, batch) for batch in batches], counts

    def _is_present(self, item: Any) -> bool:
        """Return whether the destination has exactly this item."""
        with suppress_api_errors("ValidationException", "SerializationException"):
            wanted = canonical_item(item)
            key = {name: wanted[name] for name in self._table.keys.attributes if name in wanted}
            found = self._client.call("GetItem", TableName=self._name, Key=key, ConsistentRead=True).get("Item")
            return found is not None and canonical_item(found) == wanted
        return False

    def _put_unless_present(self, put: BulkWrite) -> bool | None:
        """Put the item unless its key exists, and return whether it existed."""
        try:
            self._client.call(
                "PutItem",
                TableName=self._name,
                Item=orjson.Fragment(put.item),
                ConditionExpression="attribute_not_exists(#key)",
                ExpressionAttributeNames={"#key": self._table.keys.hash[0]},
            )
        except ApiError as error:
            if error.type != "ConditionalCheckFailedException":
                raise
            return True
        return False

    def _finish(
        self, page: dict[str, Any], sent: list[Future[bool | None]], counts: ItemCounts, on_page: Callable[[], None]
    ) -> None:
        """Wait for a page's writes, and advance the progress past it."""
        counts.kept = sum(bool(future.result()) for future in sent)
        counts.copied -= counts.kept
        self._progress.counts.add(counts)
        self._progress.after = page.get("LastEvaluatedKey") or None
        if self._progress.after is None:
            self._destination.check_identity(self._progress.destination_id)
            self._progress.stage = "schema"  # all items are copied; indexes and the time to live come next
        on_page()

    def _report_refused(self, item: Any, error: ApiError) -> None:
        key = {name: item.get(name) for name in self._table.keys.attributes} if isinstance(item, dict) else item
        text = f"{self._name} cannot take the item {orjson.dumps(key).decode()[:500]}: {client_error(error)}"
        self._on_progress(ProgressEvent("warning", text))
