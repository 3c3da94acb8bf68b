"""Commands. Their figures include the command's own CPU, with its start."""

import csv
import json
from functools import partial

from bench.harness.requests import create_table
from bench.width.cases.features import filled_table
from bench.width.clusters import with_global_indexes
from bench.width.trial import Case, Trial


def _on_cluster(trial: Trial, *arguments: object, units: int = 1) -> None:
    with trial.measuring(units):
        trial.command(*arguments, "--data", trial.cluster.data)


def _alone(trial: Trial, arguments: tuple[str, ...]) -> None:
    with trial.measuring(1):
        trial.command(*arguments)


def status(trial: Trial) -> None:
    """Show the cluster's health."""
    _on_cluster(trial, "status")


def _list_tables(trial: Trial) -> None:
    _on_cluster(trial, "table", "list")


def _import(trial: Trial, file: str, *options: str) -> None:
    name = trial.cluster.new_name()
    _on_cluster(trial, "table", "import", file, "--name", name, "--key", "id", *options, units=trial.size)


def _import_csv(trial: Trial) -> None:
    rows = [trial.shapes.flat_row(position) for position in range(trial.size)]
    with (trial.folder / "rows.csv").open("w", newline="") as file:
        writer = csv.DictWriter(file, rows[0])
        writer.writeheader()
        writer.writerows(rows)
    _import(trial, "rows.csv", "--number", "price")


def _import_json_lines(trial: Trial) -> None:
    lines = (json.dumps(trial.shapes.flat_row(position)) + "\n" for position in range(trial.size))
    (trial.folder / "rows.jsonl").write_text("".join(lines))
    _import(trial, "rows.jsonl")


def _table_to_read(trial: Trial) -> str:
    return trial.cluster.kept_table(f"{trial.size} records", partial(filled_table, trial))


def _export(trial: Trial) -> None:
    _on_cluster(trial, "table", "export", _table_to_read(trial), "exported", units=trial.size)


def _select(trial: Trial, style: str) -> None:
    _on_cluster(trial, "sql", "-e", f"SELECT * FROM {_table_to_read(trial)}", "--format", style, units=trial.size)


def _backfill(trial: Trial) -> None:
    options = ("--set", "label={stage}#{customer}", "--write-units", 40_000)
    _on_cluster(trial, "table", "backfill", filled_table(trial), *options, units=trial.size)


def _deploy_stack(trial: Trial) -> None:
    names = [trial.cluster.new_name() for _ in range(trial.size)]
    resources = {
        name: {"Type": "AWS::DynamoDB::Table", "Properties": create_table(name) | with_global_indexes("owner")}
        for name in names
    }
    template = trial.folder / f"{trial.cluster.new_name()}.json"
    template.write_text(json.dumps({"Resources": resources}))
    _on_cluster(trial, "stack", "deploy", template, units=trial.size)


CASES = [
    Case("command-help", partial(_alone, arguments=("--help",)), unit="run"),
    Case("command-run", partial(_alone, arguments=("run", "--", "true")), unit="run"),
    Case("command-status", status, unit="run"),
    Case("command-table-list", _list_tables, unit="run"),
    Case("command-import-csv", _import_csv, 1_000, unit="item"),
    Case("command-import-json-lines", _import_json_lines, 1_000, unit="item"),
    Case("command-export", _export, 1_000, "get", unit="item"),
    Case("command-sql-json", partial(_select, style="json"), 1_000, "get", unit="item"),
    Case("command-sql-table", partial(_select, style="table"), 1_000, "get", unit="item"),
    Case("command-backfill", _backfill, 1_000, unit="item"),
    Case("command-stack-deploy", _deploy_stack, 3, unit="table"),
]
