"""PartiQL. Unless a case has parameters, each of its statements has new literals."""

from functools import partial
from typing import Any

from bench.width.cases.queries import COLLECTION, COLLECTION_ITEMS, records_table
from bench.width.cases.transactions import send_groups
from bench.width.shapes import key
from bench.width.trial import Case, Trial


def _select_by_literals(trial: Trial) -> None:
    start = f"SELECT * FROM {records_table(trial)} WHERE pk = '{COLLECTION}' AND sk = "
    trial.send("ExecuteStatement", lambda serial: {"Statement": f"{start}'{serial % COLLECTION_ITEMS:06}'"})


def _select_by_parameters(trial: Trial) -> None:
    statement = f"SELECT * FROM {records_table(trial)} WHERE pk = ? AND sk = ?"
    trial.send(
        "ExecuteStatement",
        lambda serial: {"Statement": statement, "Parameters": [*key(COLLECTION, serial % COLLECTION_ITEMS).values()]},
    )


def _select_range(trial: Trial, columns: str) -> None:
    statement = f"SELECT {columns} FROM {records_table(trial)} WHERE pk = '{COLLECTION}' AND sk < '{trial.size:06}'"
    trial.send("ExecuteStatement", lambda _: {"Statement": statement})


def insertion(table: str, partition: str, names: list[str], serial: int) -> dict[str, Any]:
    """Return the statement that inserts an item with a number under each name."""
    members = ", ".join(f"'{name}': {serial + position}" for position, name in enumerate(names))
    return {"Statement": f"INSERT INTO {table} VALUE {{'pk': '{partition}', 'sk': '{serial}', {members}}}"}


def _insert(trial: Trial) -> None:
    table, names = trial.cluster.shared_table(), list(trial.shapes.attributes(trial.size))
    trial.send("ExecuteStatement", partial(insertion, table, trial.cluster.new_name(), names))


def _updating(table: str, position: int) -> dict[str, Any]:
    changes = f"SET amount = amount + {position + 1} SET email = 'e{position}'"
    return {"Statement": f"UPDATE {table} {changes} WHERE pk = '{position}' AND sk = '000000'"}


def _update(trial: Trial) -> None:
    send_groups(trial, "ExecuteStatement", _updating, lambda statements: statements[0])


def _update_many(trial: Trial, operation: str, member: str) -> None:
    send_groups(trial, operation, _updating, lambda statements: {member: statements})


CASES = [
    Case("partiql-select-literals", _select_by_literals, plain="get"),
    Case("partiql-select-parameters", _select_by_parameters, plain="get"),
    Case("partiql-select-range", partial(_select_range, columns="*"), 100, "get"),
    Case("partiql-select-columns", partial(_select_range, columns="sk, price, email"), 100, "get"),
    Case("partiql-insert", _insert, 10),
    Case("partiql-update", _update),
    Case("partiql-batch", partial(_update_many, operation="BatchExecuteStatement", member="Statements"), 2),
    Case("partiql-transaction", partial(_update_many, operation="ExecuteTransaction", member="TransactStatements"), 2),
]
