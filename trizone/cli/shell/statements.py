"""Sends one PartiQL statement, follows its pages, and adds up what they cost."""

import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property, partial
from typing import Any, Final

from trizone.api.partiql.mistakes import StatementNames
from trizone.api.partiql.parse import Parsed, parse
from trizone.api.partiql.planning import item_key, plan_select
from trizone.api.partiql.statements import Delete, Select, TableReference, Update, source_of
from trizone.cli.shell.schema import SAMPLE_ITEMS, Names
from trizone.cli.shell.syntax_advice import syntax_advice
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item
from trizone.toolkit.client.dynamo_client import UNSIGNED, DynamoClient
from trizone.toolkit.client.endpoint_client import reported_units
from trizone.toolkit.terminal.progress import clear_progress, replace_line, warn

RETRY_S: Final = 10.0
"""A read that fails after this long is not retried. A router has then already waited for an election itself."""
SILENT_S: Final = 1.0
"""How long a terminal shows nothing while a request waits."""
IN_DOUBT: Final = "The statement may have been applied; check that before you repeat it."


class Execution:
    """One run of a statement. Nothing is sent until `items` is iterated."""

    def __init__(self, text: str, client: DynamoClient, names: Names, *, is_consistent: bool) -> None:
        self._text = text
        self._client = client
        self._names = names
        self._is_consistent = is_consistent
        self._parsed: Parsed | None = None
        with suppress(ApiError, UnicodeError):  # the router has the last word, and may be of another version
            self._parsed = parse(text)
        self._source = source_of(self._parsed.statement) if self._parsed else TableReference("")
        self._select = self._parsed.statement if self._parsed and isinstance(self._parsed.statement, Select) else None
        self.is_read = self._select is not None
        self.is_write = self._parsed is not None and not self.is_read
        self._count = 0
        self._units = 0.0
        self._waited_s = 0.0
        self._asked_at = 0.0
        self._is_finished = False
        self._retried: set[str] = set()

    def warnings(self) -> list[str]:
        """Return a sentence on each likely mistake. Items are read only for names that are not yet known."""
        statement = StatementNames(self._text)
        if not (table := statement.table):
            return []
        keys = self._names.recent_keys(table)
        suspects = partial(statement.suspects, keys)
        known = self._names.learned(table)
        if (suspects(known) or statement.guarding.difference(keys, known)) and (key := self._written_key()):
            self._names.learn_item(table, key)
        if doubtful := suspects(self._names.learned(table)):
            self._names.look_for(table, {each.name for each in doubtful})
        return [each.warning for each in suspects(self._names.learned(table))]

    def items(self) -> Iterator[Item]:
        """Yield the result's items. Only one page is in memory at a time. Raises ApiError."""
        request: dict[str, Any] = {"Statement": self._text, "ReturnConsumedCapacity": "TOTAL"}
        if self._reads_strongly():
            request["ConsistentRead"] = True
        pages = self._client.pages("ExecuteStatement", "NextToken", request, self._before_retry)
        while (page := self._timed_next(pages)) is not None:
            items = page.get("Items", [])
            self._units += reported_units(page)
            self._count += len(items)
            self._is_finished = "NextToken" not in page
            self._names.learn(self._source.table, items[:SAMPLE_ITEMS])
            yield from items

    def first_columns(self) -> list[str]:
        """Return the attributes that a table shows first: the selected ones in their order, or else the keys."""
        if self._select and self._select.names:
            return list(self._select.names)
        spec = self._spec if self.is_read else None
        if spec is None:
            return []
        return [*spec.key(self._source.index if self._source.index in spec.indexes else ""), *spec.key()]

    def summary(self) -> str:
        """Say how many items were read, the time spent waiting for the cluster, the capacity, and the access path."""
        time_text = f"{self._waited_s:.2f} s" if self._waited_s >= 1 else f"{self._waited_s * 1000:.1f} ms"
        amount = f"{self._units:,.1f}".removesuffix(".0")
        units = f"{amount} {'read' if self.is_read else 'write'} {'unit' if self._units == 1 else 'units'}"
        if not self.is_read:
            return f"Done in {time_text}, {units}."
        count = f"{self._count:,} {'item' if self._count == 1 else 'items'}"
        stopped = "" if self._is_finished else " Stopped before the end."
        return f"{count} in {time_text}, {units}{self._access_path()}.{stopped}"

    def explain(self, error: ApiError) -> str:
        """Return the error as a sentence, with advice for the mistakes that are usual in a shell."""
        table = self._source.table
        if error.type == "ResourceNotFoundException" and table and table not in (tables := self._names.tables()):
            return f"{error.type}: There is no table {table}.{suggestion(closest(table, tables))}"
        sentence = described(error)
        if self._is_in_doubt(error):
            return f"{sentence} {IN_DOUBT}"
        if error.type == "ConditionalCheckFailedException":
            return f"{sentence} No item has this key, or it does not match the rest of WHERE."
        is_malformed = self._parsed is None or (self._select and self._select.projection_fault)
        if error.type != "ValidationException" or not is_malformed:
            return sentence
        return f"{sentence} {syntax_advice(self._text)}".rstrip()

    @cached_property
    def _spec(self) -> TableSpec | None:
        return self._names.spec(self._source.table)

    def _written_key(self) -> Item | None:
        """Return the key of the item that an UPDATE or DELETE changes, if it gives one."""
        if self._parsed and isinstance(write := self._parsed.statement, Update | Delete) and self._spec:
            with suppress(ApiError):
                if found := item_key(write.where, self._parsed.fill(None), self._spec.keys):
                    return found[0]
        return None

    def _reads_strongly(self) -> bool:
        """Return whether to ask for strong consistency, which a global index does not offer."""
        if not (self.is_read and self._is_consistent):
            return False
        if not self._source.index:
            return True
        return self._spec is not None and any(index.name == self._source.index for index in self._spec.local_indexes)

    def _access_path(self) -> str:
        """Say whether a SELECT scanned, as the router's own planner decides it."""
        table, index = self._source.table, self._source.index
        spec = self._spec
        if not (spec and self._parsed and self._select) or (index and index not in spec.indexes):
            return ", access path unknown"
        keys = spec.indexes[index].keys if index else spec.keys
        if plan_select(self._select, self._parsed.fill(None), keys).ranges:
            return f", by key of index {index}" if index else ", by key"
        return f", by a scan of index {index}" if index else f", by a scan of table {table}"

    def _timed_next(self, pages: Iterator[dict[str, Any]]) -> dict[str, Any] | None:
        """Fetch the next page. A scan may read long without finding anything, so a terminal sees its progress."""
        if self._units and not self._is_finished:
            replace_line(f"Reading: {self._count:,} items and {self._units:,.0f} read units so far. Ctrl-C stops.")
        notice = threading.Timer(SILENT_S, replace_line, ["Waiting for the cluster. Ctrl-C stops."])
        if sys.stderr.isatty():
            notice.start()
        self._asked_at = time.monotonic()
        try:
            return next(pages, None)
        finally:
            self._waited_s += time.monotonic() - self._asked_at
            notice.cancel()
            clear_progress()

    def _is_in_doubt(self, error: ApiError) -> bool:
        return not self.is_read and error.status >= 500

    def _before_retry(self, error: ApiError) -> None:
        """Warn of a retry, or raise the error instead. Not every table recognises the retry of an applied write."""
        is_overdue = error.status >= 500 and time.monotonic() - self._asked_at > RETRY_S
        if is_overdue or self._is_in_doubt(error):
            raise error
        if error.type not in self._retried:
            self._retried.add(error.type)
            warn(f"Retrying after {described(error)}")


def described(error: ApiError) -> str:
    """Return an error's type and message as a sentence, with advice if credentials are missing."""
    advice = " Set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION." if error.type in UNSIGNED else ""
    return f"{error.type}: {error.message.rstrip('.: ')}.{advice}"
