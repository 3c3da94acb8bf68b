"""Defines and runs `trizone fault add`, `list` and `clear`, which inject faults into a running cluster."""

import argparse
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from trizone.cli.first_region import region_for_action
from trizone.cluster.faults.model import DEFAULT_SECONDS, KINDS, REQUEST_KINDS, FaultError
from trizone.errors import ClientError, CommandError
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, number_between
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import counted, printable

if TYPE_CHECKING:
    from trizone.toolkit.client.router_client import RouterClient


def _key_attribute(text: str) -> tuple[str, str]:
    name, _, value = text.partition("=")
    if not name or not value:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return name, value


# The arguments of `add_argument` for the faults' options. `KINDS` says which fault has which option.
_OPTIONS: dict[str, dict[str, Any]] = {
    **{name: {"metavar": "NAME"} for name in ("table", "index", "operation", "node", "zone", "process", "peer")},
    **{name: {"metavar": "N", "type": int} for name in ("items", "next")},
    **{name: {"metavar": "SECONDS", "type": float} for name in ("delay", "lag", "offset", "period")},
    "share": {"metavar": "SHARE", "type": float},
    "key": {"metavar": "NAME=VALUE", "type": _key_attribute, "action": "append"},
    "attempts": {"choices": ("all", "first")},
    "direction": {"choices": ("both", "in", "out")},
}


def define_fault(fault: Parser) -> None:
    """Define `trizone fault`."""
    adding = fault.add_subcommand("add", "set a fault", None)
    kinds = adding.add_subparsers(dest="kind", required=True, metavar="FAULT")
    for name, kind in KINDS.items():
        add = kinds.add_parser(name, help=kind.summary, description=kind.summary)
        # `kind.either` lists options of which exactly one must be given.
        either = add.add_mutually_exclusive_group(required=True) if kind.either else add
        for option in kind.options:
            if option == "seconds":
                end = add.add_mutually_exclusive_group()
                end.add_argument(
                    "--seconds",
                    type=float,
                    default=DEFAULT_SECONDS,
                    help="end the fault after this many seconds (default: %(default)g)",
                )
                end.add_argument(
                    "--forever",
                    dest="seconds",
                    action="store_const",
                    const=None,
                    help="keep the fault until it is cleared",
                )
            else:
                details: dict[str, Any] = {"help": kind.help_of(option), "required": option in kind.required}
                details |= _OPTIONS.get(option, {})
                group = either if option in kind.either else add
                group.add_argument(f"--{option}", **details)
        add_target(add, url=parse_endpoint)
        add.set_defaults(run=partial(_run, _add))

    list_ = fault.add_subcommand("list", "show the active faults", partial(_run, _list))
    list_.add_argument("--json", action="store_true", help="print the result as JSON")
    add_target(list_, url=parse_endpoint)

    clear = fault.add_subcommand("clear", "end one fault or all", partial(_run, _clear))
    clear.add_argument(
        "id",
        nargs="?",
        type=number_between(1, 10**17),
        metavar="ID",
        help="the id of the fault to end (default: all faults)",
    )
    add_target(clear)


def _run(action: Callable[[RouterClient, argparse.Namespace], None], arguments: argparse.Namespace) -> None:
    """Call `action` with a client of the cluster's router, and turn its errors into exit code 1."""
    router = routers_of(region_for_action(arguments)).router
    try:
        action(router, arguments)
    except (FaultError, ClientError) as error:
        raise CommandError(str(error), code=1) from None


def _add(router: RouterClient, arguments: argparse.Namespace) -> None:
    kind = KINDS[arguments.kind]
    options = {name: getattr(arguments, name) for name in kind.options}
    if pairs := options.get("key"):
        options["key"] = dict(pairs)
        if len(options["key"]) < len(pairs):
            raise CommandError("--key names an attribute twice; add one fault for each key.")
    fault_id = router.add_fault(arguments.kind, **options)
    (status,) = router.faults("GET", fault_id)
    print(f"Fault {status.id} is {'set' if status.active else 'done'}: {printable(str(status.fault))}")


def _list(router: RouterClient, arguments: argparse.Namespace) -> None:
    found = router.faults("GET")
    if arguments.json:
        print(msgspec.json.format(msgspec.json.encode(found)).decode())
    else:
        rows = [
            (
                each.id,
                each.fault,
                each.hits if each.fault.kind in REQUEST_KINDS else "-",
                "-" if each.seconds_left is None else f"{each.seconds_left:.0f} s",
            )
            for each in found
        ]
        print_table(("id", "fault", "hits", "ends in"), rows, if_empty="No fault is set.")


def _clear(router: RouterClient, arguments: argparse.Namespace) -> None:
    cleared = router.faults("DELETE", arguments.id)
    print(f"Cleared {counted(len(cleared), 'fault')}.")
