"""The options of `trizone stack deploy`, `plan`, `list` and `delete`, and those that other commands share."""

import argparse
from pathlib import Path
from typing import Final

from trizone.cli.stacks.seeds import wants_seeds
from trizone.errors import CommandError
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser

FILE_HELP: Final = "a CloudFormation or SAM template, serverless.yml, cdk.out, or a folder with one of them"


def define_stack(stack: Parser) -> None:
    """Define `trizone stack`."""
    deploy = stack.add_subcommand("deploy", "show what a template changes, and apply it", _run)
    plan = stack.add_subcommand("plan", "only show what a template changes", _run)
    list_ = stack.add_subcommand("list", "show all stacks", _run)
    delete = stack.add_subcommand("delete", "delete a stack, and the tables that it does not retain", _run)
    for each in (deploy, plan):
        each.add_argument("stack", type=Path, metavar="FILE", help=FILE_HELP)
        add_template_options(each, adopts=True)
        each.add_argument("--seed", action="store_true", help="also load the seeds that serverless.yml names")
    deploy.add_argument("--append", action="store_true", help="let the seeds replace items with equal keys")
    which = delete.add_mutually_exclusive_group(required=True)
    which.add_argument("stack_name", nargs="?", metavar="NAME", help="the stack's name")
    which.add_argument("--name", help="name the stack with an option instead of NAME")
    for each in (deploy, delete):
        each.add_argument("--delete-items", action="store_true", help="do not ask before deleting a table with items")
    formats = deploy.add_mutually_exclusive_group()
    formats.add_argument("--env", action="store_true", help="print table names and outputs as variables for a shell")
    for options in (formats, plan, list_):
        options.add_argument("--json", action="store_true", help="print the result as JSON")
    for each in (deploy, plan, list_, delete):
        add_target(each, url=parse_endpoint if each is list_ else None)


def _run(arguments: argparse.Namespace) -> None:
    from trizone.cli.stacks import actions  # other commands import this module for the template's options

    run = {"deploy": actions.deploy, "plan": actions.plan, "list": actions.list_stacks, "delete": actions.delete}
    run[arguments.action](arguments)


def add_template_options(command: argparse.ArgumentParser, *, adopts: bool = False) -> None:
    """Add the options that apply to the template in the argument `stack`. `adopts` adds --adopt-tables."""
    add = command.add_argument_group("template options").add_argument
    add(
        "--name",
        help="use this name for the stack (default: the template's own or its file's; the folder's for template.yaml)",
    )
    add(
        "--parameter",
        type=_parameter,
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="set a parameter of the template (repeatable; default: the template's own values)",
    )
    add("--stage", help="use this stage of a Serverless service (default: its own, or dev)")
    add("--cdk-stack", metavar="ID", help="take this stack from cdk.out (default: the only one)")
    add("--sam-env", metavar="NAME", help="apply this environment of samconfig.toml, such as default (default: none)")
    command.set_defaults(adopt_tables=False)
    if adopts:
        add("--adopt-tables", action="store_true", help="take existing tables of the template's names into the stack")


def template_argv(arguments: argparse.Namespace) -> list[str]:
    """Return the template, if any, and its options as words for another command line. Raises CommandError."""
    options = [
        ("--name", arguments.name),
        ("--stage", arguments.stage),
        ("--cdk-stack", arguments.cdk_stack),
        ("--sam-env", arguments.sam_env),
    ]
    options += [("--parameter", f"{key}={value}") for key, value in arguments.parameter]
    words = [f"{option}={value}" for option, value in options if value is not None]
    if arguments.adopt_tables:
        words.append("--adopt-tables")
    if wants_seeds(arguments):
        words.append("--seed")
    if words and arguments.stack is None:
        raise CommandError(f"{words[0].partition('=')[0]} needs --stack.")
    return [str(arguments.stack.absolute()), *words] if arguments.stack else []


def template_parser(parser: argparse.ArgumentParser) -> argparse.ArgumentParser:
    """Add the arguments that `template_argv` writes, and return the parser."""
    parser.add_argument("stack", type=Path)
    parser.add_argument("--seed", action="store_true")
    add_template_options(parser, adopts=True)
    return parser


def _parameter(text: str) -> tuple[str, str]:
    key, separator, value = text.partition("=")
    if not key or not separator:
        raise argparse.ArgumentTypeError("a parameter has the form KEY=VALUE")
    return key, value
