"""Reads the tables for `trizone design init`, with the readers of `table import` and `stack`."""

import dataclasses
import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

from msgspec.structs import replace

from trizone.api.bulk_put import put_of
from trizone.api.stacks.model import Definition, PropertyError
from trizone.api.stacks.table_definition import define_global_table, define_table, ttl_attribute
from trizone.api.stacks.table_requests import create_request
from trizone.cluster.runtime.text_decoding import searchable
from trizone.data_tools.design.drafts.draft import ITEMS_MAX, TableSource
from trizone.data_tools.loading.options import ImportOptions
from trizone.data_tools.loading.reading import file_rows
from trizone.data_tools.loading.schema import checked_schema, schema_of
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import row_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item, canonical_item
from trizone.errors import CommandError
from trizone.formats.rows import FileRow, Findings
from trizone.formats.templates import kinds
from trizone.formats.templates.errors import NotATemplateError, TemplateError
from trizone.formats.templates.files.loading import LoadOptions, load
from trizone.formats.templates.stack import StackScope, StackTemplate
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.stacks import StackSource

SOURCE_BYTES_MAX: Final = 64 << 20
SEGMENTS: Final = 50
"""The number of Scan segments over which the sample of a large live table is spread."""
SAMPLE_BYTES: Final = 8 << 20
REGION: Final = "us-east-1"
# These patterns recognize a file's format without parsing it.
_DEFINITION: Final = re.compile(rb'"(DataModel|KeySchema)"', re.IGNORECASE)
_TEMPLATE: Final = re.compile(rb"AWS::(DynamoDB|Serverless)::")
_DESIGN: Final = re.compile(rb"^[^\w\n]*\[tables[.\]]", re.MULTILINE)
_DESCRIPTION: Final = re.compile(rb'"(Table|TableDescription|TableName|AttributeDefinitions)"\s*:')


class FileSource:
    """A reader of the tables in a template, a NoSQL Workbench model or a schema file.

    `report` gets a line for each warning. `incomplete` says that something in the file was skipped.
    """

    def __init__(self, source: StackSource, report: Callable[[str], None]) -> None:
        self._source = source
        self._path = source.path
        self._report = report
        self._content = b""
        self.incomplete = False

    def tables(self) -> list[TableSource]:
        """Return the file's tables, of which there is at least one. Raises CommandError."""
        try:
            found = self._from_model() if self._is_model() else list(self._from_template())
        except OSError as error:
            raise CommandError(f"{error.filename or self._path} cannot be read: {error.strerror}.") from None
        except TemplateError as error:
            raise CommandError(self._cause(error)) from None
        if not found:
            raise CommandError(f"{self._path} defines no table.")
        return found

    def _cause(self, error: TemplateError) -> str:
        """Explain why the file did not load as a template, allowing that it may be another kind of file."""
        if _DESIGN.search(self._content):
            return f"{self._path} is a design file already; run trizone design check on it."
        if not isinstance(error, NotATemplateError):
            return str(error)
        if not self._content.strip() and self._path.is_file():
            return f"{self._path} is empty."
        if _DESCRIPTION.search(self._content):
            return f"{self._path} describes a table without its KeySchema; give the whole output of DescribeTable."
        return f"{error} It is no NoSQL Workbench model or schema file either."

    def _is_model(self) -> bool:
        """Read the file, and return whether it is a Workbench model or a schema file rather than a template."""
        if self._path.is_dir():
            return False
        if self._path.stat().st_size > SOURCE_BYTES_MAX or not self._path.is_file():
            raise CommandError(f"{self._path} must be a regular file of at most {SOURCE_BYTES_MAX >> 20} MB.")
        content = self._content = searchable(self._path.read_bytes())
        return b'"DataModel"' in content or bool(_DEFINITION.search(content) and not _TEMPLATE.search(content))

    def _from_model(self) -> list[TableSource]:
        """Return the tables of a Workbench model or a schema file, with their sample items."""
        source = self._source
        findings = Findings()
        rows: defaultdict[str, list[FileRow]] = defaultdict(list)
        if source.name or source.parameters or source.stage or source.cdk_stack:
            raise CommandError(f"{self._path} is no template, so it takes no name, parameter or stage.")
        if source.sam_env is not None:
            self._report(f"{self._path} is no template, so --sam-env is not used.")
        errors: list[FileRow] = []
        with self._path.open("rb") as file:
            for row in file_rows(file, "DYNAMODB_JSON", ImportOptions(), findings, (), {}):
                if row.error and len(errors) < ITEMS_MAX:
                    errors.append(row)
                elif not row.error and not row.deleted and len(rows[row.table]) <= ITEMS_MAX:
                    rows[row.table].append(row)
        if errors and not findings.definitions:
            raise CommandError(f"{self._path}:{errors[0].line}: {errors[0].error[:500]}.")
        for row in errors:
            self._skip(row.line, row.error)
        for line, text in findings.notes.values():
            self._report(f"{self._path}:{line}: {text}")
        self.incomplete |= bool(findings.losses)
        found = []
        for name, definition in findings.definitions.items():
            table = _table(name or self._path.stem, checked_schema(definition, str(self._path)))
            table_rows = rows[name]
            if not table_rows and len(findings.definitions) == 1:
                table_rows = rows[""]  # rows that name no table belong to the only one
            found.append(self._with_items(table, table_rows))
        return found

    def _with_items(self, table: Table, rows: list[FileRow]) -> TableSource:
        """Return the table with its valid rows as sample items. Of rows with the same key, the last wins."""
        kept: dict[bytes, FileRow] = {}
        if len(rows) > ITEMS_MAX:
            self.incomplete = True
            self._report(f"{self._path}: Only the first {ITEMS_MAX:,} items of {table.name} are read.")
        for row in rows[:ITEMS_MAX]:
            try:
                key = put_of(table, row.item).key
            except ApiError as error:
                self._skip(row.line, f"The item is left out: {error.message}")
                continue
            if key in kept and kept[key].item != row.item:
                self._skip(row.line, f"The item replaces that of line {kept[key].line}, with its key.")
            # A facet is the item's kind in a Workbench model. A row without one inherits that of the row it replaces.
            row.facet = row.facet or kept.get(key, row).facet
            kept[key] = row
        return TableSource(
            table, [canonical_item(row.item) for row in kept.values()], [row.facet for row in kept.values()]
        )

    def _skip(self, line: int, text: str) -> None:
        self.incomplete = True
        self._report(f"{self._path}:{line}: {text[:500]}")

    def _from_template(self) -> Iterator[TableSource]:
        """Yield the template's tables. One without a name gets its logical id."""
        source = self._source
        options = LoadOptions(
            source.cdk_stack, source.stage, parameters=source.parameters, environment=os.environ, sam_env=source.sam_env
        )
        loaded = load(source.path, options)
        scope = StackScope(source.name or loaded.name, loaded.region or REGION, options.account_id)
        template = StackTemplate(loaded.document, scope, loaded.parameters)
        triggers = [each.logical_id for each in template.resources.values() if each.type == kinds.MAPPING]
        triggers += (each.logical_id for each in template.skipped if each.type == kinds.MAPPING)
        unused = [f"The parameter {each} is not used." for each in template.unused]
        self.incomplete |= bool(loaded.lacking or template.lacking)
        for warning in (*loaded.lacking, *template.warnings, *unused):
            is_about_trigger = any(f": {name}{end}" in warning for name in triggers for end in ".:")
            if not is_about_trigger:
                self._report(warning)
        for logical_id, resource in template.resources.items():
            if resource.type in (kinds.TABLE, kinds.GLOBAL_TABLE):
                try:
                    # Nothing is deployed, so a reference to another resource resolves to that one's logical id.
                    wanted = _definition(resource.type, template.properties(logical_id, lambda name, _: name), scope)
                except PropertyError as error:
                    raise template.error(str(error), logical_id, *error.path) from None
                name = wanted.get("TableName", logical_id)
                schema = checked_schema(create_request(_valid_name(name), wanted), f"of {logical_id} in {source.path}")
                yield TableSource(_table(name, dataclasses.replace(schema, ttl_attribute=ttl_attribute(wanted))))


def _definition(kind: str, properties: dict[str, Any], scope: StackScope) -> Definition:
    """Define a table. A global table without a replica in the stack's region is defined as in its first region."""
    if kind == kinds.TABLE:
        return define_table(properties, {})
    replicas = properties.get("Replicas")
    regions = [each.get("Region") for each in replicas if isinstance(each, dict)] if isinstance(replicas, list) else []
    region = scope.region
    if regions and region not in regions:
        region = str(regions[0])
    return define_global_table(properties, {}, region)


def _valid_name(name: str) -> str:
    """Adjust a name to DynamoDB's rules for table names."""
    return re.sub("[^A-Za-z0-9_.-]", "_", name).ljust(3, "_")[:255]


def _table(name: str, schema: TableSpec) -> Table:
    return replace(
        schema.table,
        name=_valid_name(name),
        billing=schema.billing if schema.throughput.read else "PAY_PER_REQUEST",
        throughput=schema.throughput,
        ttl_attribute=schema.ttl_attribute or schema.specified_ttl,
        table_class=schema.table_class,
    )


def live_table(client: RouterClient, name: str) -> TableSource:
    """Read a table's schema and a sample of its items from a cluster. Raises CommandError and ApiError."""
    try:
        described = client.call("DescribeTable", TableName=name)
    except ApiError as error:
        if error.type == "ResourceNotFoundException":
            raise CommandError(f"There is no table {name}.", code=1) from None
        raise
    count = described["Table"].get("ItemCount", 0)
    size = described["Table"].get("TableSizeBytes", 0)
    table = _table(
        described["Table"]["TableName"], schema_of(described | client.call("DescribeTimeToLive", TableName=name))
    )
    items_that_fit = SAMPLE_BYTES * max(1, count) // max(1, size)
    wanted = min(ITEMS_MAX, max(SEGMENTS, items_that_fit))
    found = _spread_sample(client, table, wanted) if count > wanted else _start(client, table, wanted)
    items = {row_key(table.keys, table.attribute_types, item): canonical_item(item) for item in found}
    return TableSource(table, list(items.values()), [""] * len(items), max(count, len(items)))


def _start(client: RouterClient, table: Table, wanted: int, **segment: int) -> list[Item]:
    """Return the first `wanted` items of a table, or of one Scan segment."""
    return list(islice(client.listed("Scan", "Items", "Key", TableName=table.name, Limit=wanted, **segment), wanted))


def _spread_sample(client: RouterClient, table: Table, wanted: int) -> Iterator[Item]:
    """Yield the first items of each segment.

    Where those all lie in one item collection, half of them come from its other end instead.
    """
    share = wanted // SEGMENTS
    for segment in range(SEGMENTS):
        items = _start(client, table, share, Segment=segment, TotalSegments=SEGMENTS)
        name = table.keys.hash[0]
        if len(items) == share > 1 and items[0][name] == items[-1][name]:
            condition = {name: {"ComparisonOperator": "EQ", "AttributeValueList": [items[0][name]]}}
            request = {"TableName": table.name, "KeyConditions": condition, "ScanIndexForward": False}
            items[-(share // 2) :] = client.call("Query", Limit=share // 2, **request)["Items"]
        yield from items
