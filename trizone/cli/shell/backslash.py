"""The shell's backslash commands. Those that list something write rows in the chosen format, as statements do."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final

from trizone.cli.shell.locating import partitions_holding
from trizone.cli.shell.options import FORMATS
from trizone.cli.shell.schema import spec_of
from trizone.cli.shell.shell import Shell, ShellCommand
from trizone.cli.table.actions import INDEX_KINDS, described_table, typed_key
from trizone.data_tools.loading.flags import key_attribute
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item
from trizone.errors import CommandError
from trizone.toolkit.client.status_choice import status_reader

_STATEMENTS: Final = """
Statements are PartiQL, and end with a semicolon. Strings have single quotes:
  INSERT INTO shop VALUE {'PK': 'USER#99', 'SK': 'PROFILE', 'credit': 100};
  SELECT * FROM shop WHERE PK = 'USER#99';
  SELECT * FROM "shop"."by_status" WHERE status = 'OPEN';
  UPDATE shop SET credit = 70 WHERE PK = 'USER#99' AND SK = 'PROFILE';
  DELETE FROM shop WHERE PK = 'USER#99' AND SK = 'PROFILE';
Tab completes names, Ctrl-R searches the history, and Ctrl-C stops a statement."""


def _row(**cells: str | int | None) -> Item:
    """Return an item with the cells that have a value."""
    filled = {name: cell for name, cell in cells.items() if cell not in (None, "")}
    return {name: {"N" if isinstance(cell, int) else "S": str(cell)} for name, cell in filled.items()}


def _key_cells(spec: TableSpec, index: str = "") -> dict[str, str]:
    return {"partition_key": typed_key(spec.key(index, "HASH")), "sort_key": typed_key(spec.key(index, "RANGE"))}


def _tables(shell: Shell) -> None:
    names = list(shell.client.listed("ListTables", "TableNames", "TableName"))
    shell.show((_table_row(shell, name) for name in names), ("table", "partition_key", "sort_key", "items"))
    if not names:
        shell.remark("There are no tables yet. This creates one: \\create orders PK SK")


def _table_row(shell: Shell, name: str) -> Item:
    """Return a table's row, which has only the name if the table cannot be described."""
    with suppress(ApiError):
        table = shell.client.call("DescribeTable", TableName=name)["Table"]
        spec = spec_of(table)
        return _row(table=name, **_key_cells(spec), items=table.get("ItemCount"), indexes=", ".join(spec.indexes))
    return _row(table=name)


def _describe(shell: Shell, name: str = "") -> None:
    if not name:
        _tables(shell)
        return
    rows = _definition_rows(described_table(shell.client, name))
    shell.show(rows, ("name", "kind", "partition_key", "sort_key", "projection"))


def _definition_rows(table: dict[str, Any]) -> Iterator[Item]:
    """Yield a row for the table and for each of its indexes."""
    spec = spec_of(table)
    yield _row(name=spec.name, kind="table", **_key_cells(spec), status=table["TableStatus"])
    for member, kind in INDEX_KINDS.items():
        for each in table.get(member, ()):
            index = spec.indexes[each["IndexName"]]
            projection = f"{index.projection} {', '.join(index.non_key_attributes)}".rstrip()
            keys = _key_cells(spec, index.name)
            yield _row(
                name=index.name, kind=f"{kind} index", **keys, projection=projection, status=each.get("IndexStatus")
            )


def _create(shell: Shell, name: str, *keys: str) -> None:
    from trizone.data_tools.loading.schema import create_table, schema_with_keys  # it loads the service model

    types = {}
    for text in keys:
        attribute, kind = key_attribute(text)
        if not kind and ":" in attribute:
            raise CommandError(f"The type in {text} must be S, N or B; for a string of that name, write {text}:S.", 1)
        types[attribute] = kind or "S"
    if len(types) < len(keys):
        raise CommandError("The partition key and the sort key need different names.", code=1)
    create_table(shell.client, name, schema_with_keys(types))
    shell.remark(f"The table {name} is ready, with the key {typed_key(types)}.")


def _locate(shell: Shell, source: str, *values: str) -> None:
    name, _, index = source.partition("/")
    spec = spec_of(described_table(shell.client, name))
    rows = []
    for partition in partitions_holding(spec, index, values, status_reader(shell.cluster).status().partitions):
        for replica in partition.replicas:
            role = "no answer" if replica.role == "unknown" else replica.role
            if role == "leader" and replica.node != partition.leader:
                role = "former leader"
            rows.append(
                _row(
                    partition=partition.partition,
                    node=replica.node,
                    zone=replica.zone,
                    role=role,
                    applied=replica.applied,
                )
            )
    if not rows:
        raise CommandError(f"No partition of {source} is known now; \\status may tell why.", code=1)
    shell.show(rows)


def _status(shell: Shell) -> None:
    from trizone.cli.report import show  # it loads protobuf

    if shell.options.format == "csv":
        raise CommandError("The status cannot be written as CSV; first choose \\format table or \\format json.", code=1)
    show(status_reader(shell.cluster).status(), as_json=shell.options.format != "table", names_options=False)


def _format(shell: Shell, name: str = "") -> None:
    if name and name not in FORMATS:
        raise CommandError(f"The formats are {', '.join(FORMATS)}.", code=1)
    shell.choose(shell.options._replace(format=name or shell.options.format))
    if shell.is_interactive or not name:
        shell.remark(f"The format is {shell.options.format}.")


def _reads(shell: Shell, kind: str = "") -> None:
    if kind not in ("", "strong", "eventual"):
        raise CommandError("Reads are strong or eventual.", code=1)
    if kind:
        shell.choose(shell.options._replace(is_consistent=kind == "strong"))
    strong = "strongly consistent, except on global indexes"
    shell.remark(f"Reads are {strong if shell.options.is_consistent else 'eventually consistent'}.")


def _help(shell: Shell) -> None:
    usages = {f"\\{command.name} {command.usage}": command.summary for command in shell.commands}
    width = max(map(len, usages))
    for usage, summary in usages.items():
        print(f"{usage:{width}}  {summary}")
    print(_STATEMENTS)


COMMANDS: Final = (
    ShellCommand("tables", "", "list the tables", _tables, ("l", "dt", "list")),
    ShellCommand("describe", "[TABLE]", "show a table's keys and indexes", _describe, ("d",)),
    ShellCommand("create", "TABLE KEY [SORT_KEY]", "create a table; id:N is a number key", _create),
    ShellCommand("locate", "TABLE VALUE [VALUE...]", "show a key's partition, leader and replicas", _locate),
    ShellCommand("status", "", "show the cluster's health", _status),
    ShellCommand(
        "format", "[FORMAT]", f"choose {', '.join(FORMATS[:-1])} or {FORMATS[-1]}", _format, uses_cluster=False
    ),
    ShellCommand("reads", "[strong|eventual]", "choose the consistency of reads", _reads, uses_cluster=False),
    ShellCommand("help", "", "show this text", _help, ("?", "h"), uses_cluster=False),
    ShellCommand("quit", "", "end the shell, as Ctrl-D does", Shell.quit, ("q", "exit"), uses_cluster=False),
)
