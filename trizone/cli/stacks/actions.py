"""Runs the subcommands of `trizone stack`, which deploy templates, and prints their results.

Text from a template is escaped, so that it cannot control the terminal or inject commands into a shell.
"""

import argparse
import json
import re
import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from itertools import chain, count
from typing import TextIO

from trizone.cli.first_region import first_region
from trizone.cli.stacks.seeds import wants_seeds
from trizone.errors import CommandError, RefusedError
from trizone.formats.rows import SeedFile
from trizone.stacks import DeployedStack
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.stack_plans import NAME_ADVICE, PlannedChange, ProposedChanges
from trizone.toolkit.client.stacks import ItemsAtRiskError, StackClient, StackSource
from trizone.toolkit.client.target import locate
from trizone.toolkit.terminal.cells import padding, width_of
from trizone.toolkit.terminal.progress import print_progress_to_stderr
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import DELETE_ADVICE, confirm_loss, counted, printable


def deploy(arguments: argparse.Namespace) -> None:
    """Show what a template changes, and apply it. With --json or --env, standard output gets only the result."""
    report = warn if arguments.json or arguments.env else say
    router = _router(arguments)
    client = StackClient(router, report)
    with client.planned(source_of(arguments)) as proposed:
        show_plan(proposed, report)
        _check(proposed, warn)
        # Both are warnings or "": that the plan may harm another project's stack, and that it may delete items.
        if proposed.takeover:
            confirm_loss(proposed.takeover, f"Nothing was changed. {NAME_ADVICE}")
        if proposed.loss and not arguments.delete_items:
            confirm_loss(proposed.loss)
        with _advice():
            stack = client.apply(proposed, delete_items=arguments.delete_items, is_confirmed=True)
    show_end(proposed, stack, report)
    if proposed.seeds:
        from trizone.data_tools.loading.seeding import load_seed

        load_seed(router, proposed.seeds, print_progress_to_stderr, append=arguments.append)
    if arguments.json:
        print(json.dumps(asdict(stack), indent=2))
    elif arguments.env:
        for name, value in variables_of(stack).items():
            line = f"export {name}={shlex.quote(value)}"
            print(printable(line) if sys.stdout.isatty() else line)
    else:
        for title, values in (("table", stack.tables), ("output", stack.outputs)):
            if values:
                print()
                print_table((title, "name" if title == "table" else "value"), values.items())


def plan(arguments: argparse.Namespace) -> None:
    """Show what a template would change. Raises RefusedError if the deployment would fail."""
    with StackClient(_router(arguments), warn).planned(source_of(arguments)) as proposed:
        if arguments.json:
            shown = {name: asdict(proposed)[name] for name in ("name", "changes", "skipped", "warnings")}
            print(json.dumps(shown | {"changed": not proposed.is_empty}, indent=2))
        else:
            show_plan(proposed, say)
        _check(proposed, warn)


def list_stacks(arguments: argparse.Namespace) -> None:
    """Print all stacks that are not deleted."""
    stacks = [
        {
            "name": each["StackName"],
            "status": each["StackStatus"],
            "updated": each.get("LastUpdatedTime") or each["CreationTime"],
            "reason": each.get("StackStatusReason", ""),
            "outputs": {output["OutputKey"]: output["OutputValue"] for output in each.get("Outputs") or ()},
        }
        for each in StackClient(_router(arguments), say).listed()
    ]
    if arguments.json:
        print(json.dumps(stacks, indent=2))
    else:
        rows = ((each["name"], each["status"], f"{each['updated'][:19]}Z", each["reason"]) for each in stacks)
        print_table(("stack", "status", "updated", "reason"), rows, if_empty="There are no stacks.")


def delete(arguments: argparse.Namespace) -> None:
    """Delete a stack. As on AWS, a missing stack is no error. Among several regions, the user must name one."""
    router = routers_of(locate(arguments)).router
    router.probe()
    client = StackClient(router, say)
    name = arguments.stack_name or arguments.name or ""
    with _advice():
        existed = client.delete(name, delete_items=arguments.delete_items, confirm=confirm_loss)
    say(f"The stack {name} is deleted." if existed else f"There is no stack {name}.")


def deploy_at_start(router: RouterClient, arguments: argparse.Namespace, report: Callable[[str], None]) -> None:
    """Deploy the template of --stack without asking, and without deleting items. Raises ClientError."""
    client = StackClient(router, report)
    with client.planned(source_of(arguments)) as proposed:
        if not proposed.is_empty:
            show_plan(proposed, report)
        _check(proposed, report)
        stack = client.apply(proposed, delete_items=False)
    show_end(proposed, stack, report)
    for logical_id, name in stack.tables.items():
        report(f"  {logical_id} is the table {name}")


def source_of(arguments: argparse.Namespace) -> StackSource:
    """Return the template that is named by the options of `add_template_options`."""
    return StackSource(
        arguments.stack,
        arguments.name,
        dict(arguments.parameter),
        arguments.stage,
        arguments.cdk_stack,
        arguments.adopt_tables,
        arguments.sam_env,
        wants_seeds(arguments),
    )


def seeds_of(router: RouterClient, arguments: argparse.Namespace) -> tuple[SeedFile, ...]:
    """Return the template's own seeds. Raises ClientError."""
    return StackClient(router).load(source_of(arguments)).seeds or ()


def say(text: str, file: TextIO | None = None) -> None:
    """Print one line at once."""
    print(printable(text), file=file, flush=True)


def warn(text: str) -> None:
    """Print one line on standard error."""
    say(text, sys.stderr)


def show_plan(proposed: ProposedChanges, report: Callable[[str], None]) -> None:
    """Report the changes, skipped resources and warnings."""
    changes = proposed.changes
    report(f"Plan for the stack {proposed.name}: {counted(len(changes), 'change') if changes else 'no changes'}.")
    rows = [(each.action, each.logical_id, each.type, _details(each)) for each in changes]
    rows += [("skip", name, kind, "") for name, kind in proposed.skipped.items()]
    texts = [[printable(cell) for cell in row] for row in rows]
    widths = [max(map(width_of, column)) for column in zip(*texts, strict=True)]
    for row in texts:
        cells = "  ".join(cell + padding(cell, width) for cell, width in zip(row, widths, strict=True))
        report(f"  {cells}".rstrip())
    for warning in proposed.warnings:
        report(f"Warning: {warning}")


def show_end(proposed: ProposedChanges, stack: DeployedStack, report: Callable[[str], None]) -> None:
    """Report the result, and the warnings that the plan did not have."""
    for warning in stack.warnings[len(proposed.warnings) :]:
        report(f"Warning: {warning}")
    state = "deployed" if stack.changed else "up to date"
    report(f"The stack {stack.name} is {state}.{'' if stack.tables else ' It has no tables.'}")


def variables_of(stack: DeployedStack) -> dict[str, str]:
    """Return the variables of --env. Their prefixes keep a template from setting a variable such as PATH."""
    variables: dict[str, str] = {}
    for prefix, values in (("TABLE", stack.tables), ("OUTPUT", stack.outputs)):
        for key, value in sorted(values.items()):
            name = f"{prefix}_" + re.sub("[^A-Za-z0-9]+|(?<=[a-z0-9])(?=[A-Z])", "_", key).upper()
            names = chain([name], (f"{name}_{number}" for number in count(2)))
            unused_name = next(each for each in names if each not in variables)
            variables[unused_name] = value
    return variables


def _check(proposed: ProposedChanges, report: Callable[[str], None]) -> None:
    """Raise RefusedError for the plan's last error. An error is one line, so `report` gets the others."""
    if errors := proposed.errors:
        for error in errors[:-1]:
            report(error)
        raise RefusedError(errors[-1])


def _details(change: PlannedChange) -> str:
    """Describe a change for the last column of the plan."""
    table = "the old table" if change.action == "replace" else "it"
    items = {True: "with its items", False: "while empty", None: "with any items"}[change.has_items]
    notes = (
        change.physical_id if change.type.endswith("Table") else "",
        ", ".join(change.properties),
        f"{table} is deleted {items}" if change.deletes_table else "",
        *(f"the replica in {region} is deleted with any items" for region in change.deleted_regions),
        f"{table} is retained" if change.retains else "",
        "would fail" if change.error else "",
    )
    return "; ".join(filter(None, notes))


@contextmanager
def _advice() -> Iterator[None]:
    """Tell the user how to continue if the block is interrupted, or refuses to delete items."""
    try:
        yield
    except ItemsAtRiskError as error:
        raise CommandError(f"{error} {DELETE_ADVICE}", code=1) from None
    except KeyboardInterrupt:
        warn("The cluster finishes what it has begun; run the command again to see the result.")
        raise


def _router(arguments: argparse.Namespace) -> RouterClient:
    router = routers_of(first_region(arguments)).router
    router.probe()
    return router
