"""The commands that start a cluster on this machine: `trizone up`, `container` and `run`.

The launchers are imported only once the options have chosen one, and after `--detach` has forked.
"""

import argparse
import contextlib
import os
import socket
from collections.abc import Callable
from functools import partial
from pathlib import Path

from trizone.cli.stacks.commands import add_template_options, template_argv
from trizone.cluster.runtime import image
from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.errors import CommandError
from trizone.operator_tools.container.dynamodb_local import awaited_lines
from trizone.toolkit.client.target import DATA_DEFAULT
from trizone.toolkit.local.ports import ALL_ADDRESSES, HOST
from trizone.toolkit.terminal.arguments import (
    Parser,
    byte_size,
    folder_path,
    number_between,
    port_number,
    region_name,
    setting,
)

NODES_PER_ZONE_MAX = 20
ROUTERS_MAX = 64
ISOLATE_HELP = "keep separate tables for each access key and region"
THROTTLING_MODES = ("off", "dynamodb")
AUTH_MODES = ("off", "warn", "enforce")
READY_SOCKET = "\0trizone-container-ready"
"""Bound once the container's cluster is ready; deploy/healthcheck.py looks for it."""


def define_up(up: Parser) -> None:
    """Define `trizone up`."""
    up.add_argument(
        "--host",
        default=HOST,
        help="listen on this IPv4 address; any but loopback needs --auth enforce (default: %(default)s)",
    )
    up.add_argument(
        "--detach", "-d", action="store_true", help="return when the cluster is ready, and leave it running"
    )
    _add_options(up)
    up.set_defaults(run=_up)


def define_container(container: Parser) -> None:
    """Define `trizone container`."""
    _add_options(container)
    container.set_defaults(run=_container, host=ALL_ADDRESSES, detach=False)


def define_run(run: Parser) -> None:
    """Define `trizone run`."""
    run.add_argument("--isolate", action="store_true", help=ISOLATE_HELP)
    run.add_argument(
        "--port",
        type=port_number,
        default=0,
        help="serve the endpoint at this port; 0 takes a free one (default: %(default)s)",
    )
    run.add_argument(
        "--region",
        type=region_name,
        help="give the server and the command this region (default: AWS_REGION, or us-east-1)",
    )
    run.add_argument(
        "--seed", type=folder_path, metavar="FOLDER", help="first load this folder's files into tables (default: none)"
    )
    run.add_argument("--stack", type=Path, metavar="FILE", help="first deploy this template (default: none)")
    add_template_options(run)
    run.add_argument(
        "--set",
        type=setting,
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="change a setting of the server (repeatable; default: none)",
    )
    run.add_argument(
        "--pytest",
        action="store_true",
        help="run the command's pytest as with --trizone, even if its project has no Trizone",
    )
    run.add_argument("--ci", action="store_true", help="fail if no request arrives")
    run.add_argument("--keep-credentials", action="store_true", help="let the command use your AWS keys and profiles")
    run.add_argument(
        "--lenient",
        action="store_true",
        help="repair table definitions that only moto accepts",
    )
    run.add_argument(
        "--check",
        action="store_true",
        help="find bugs by running the command again under DynamoDB's documented behaviours",
    )
    run.add_argument(
        "--report",
        "--trizone-report",
        type=Path,
        metavar="FILE",
        help="write the findings of --check to this file, as JSON (default: none)",
    )
    run.add_argument("--sarif", type=Path, metavar="FILE", help="write the findings as SARIF (default: none)")
    run.add_argument("--fail-on-race", action="store_true", help="fail the check for a confirmed race; needs --pytest")
    run.add_argument(
        "--fail-on-unrepeated",
        action="store_true",
        help="fail the check if its reruns do not repeat the first run's requests",
    )
    run.add_argument(
        "--baseline", type=Path, metavar="FILE", help="accept the findings of this earlier report (default: none)"
    )
    run.add_argument(
        "--only",
        action="append",
        default=[],
        metavar="KIND@SITE",
        help="check only this kind of bug or this call site (repeatable; default: all)",
    )
    run.add_argument("program", nargs=argparse.REMAINDER, metavar="-- COMMAND", help="the command and its arguments")
    run.set_defaults(run=_run_program)


def _add_options(up: Parser) -> None:
    """Add the options that `trizone up` and `trizone container` share."""
    add = up.add_argument
    add(
        "--port",
        type=port_number,
        default=8000,
        help="serve the endpoint at this port; 0 takes a free one (default: %(default)s)",
    )
    add("--data", type=folder_path, metavar="DIR", help="keep the cluster's data in this folder (default: ./data)")
    add("--ephemeral", action="store_true", help="delete all data at the end, and keep it in memory if there is room")
    add("--single-process", action="store_true", help="run a test server, which starts quickly and keeps no data")
    add("--isolate", action="store_true", help=f"{ISOLATE_HELP}; needs --single-process")
    add(
        "--throttling",
        choices=THROTTLING_MODES,
        help="choose whether DynamoDB's throughput limits apply (default: as before, or off)",
    )
    add(
        "--root-status",
        choices=("200", "400"),
        help="answer GET / with this HTTP status; DynamoDB Local answers 400 (default: as before, or 200)",
    )
    add(
        "--set",
        type=setting,
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="apply a setting to all processes that have it, at this and later starts; "
        "see 'trizone manual configuration' (repeatable; default: as before)",
    )
    add(
        "--unset",
        type=str.lower,
        action="append",
        default=[],
        metavar="NAME",
        help="forget a setting of an earlier start (repeatable; default: none)",
    )
    add("--console", action="store_true", help="also serve the web console, for this machine's browsers")
    add_console_port(up)
    add("--dax", action="store_true", help="also run a cache for DAX clients")
    add(
        "--dax-port",
        type=port_number,
        metavar="PORT",
        help="run the cache at this port; 0 takes a free one (default: 8111, or a free one with --port 0)",
    )
    _add_table_options(up)
    _add_layout_options(up)
    _add_security_options(up)


def _add_table_options(up: Parser) -> None:
    add = up.add_argument_group("initial tables").add_argument
    add(
        "--stack",
        type=Path,
        metavar="FILE",
        help="deploy this template at each start, without deleting items (default: none)",
    )
    add(
        "--seed",
        type=folder_path,
        metavar="FOLDER",
        help="load this folder's files into tables at the first start (default: none)",
    )
    add("--append", action="store_true", help="let --seed write to tables that have items")
    add_template_options(up, adopts=True)


def _add_layout_options(up: Parser) -> None:
    add = up.add_argument_group("processes and regions").add_argument
    add(
        "--nodes-per-zone",
        type=number_between(1, NODES_PER_ZONE_MAX),
        metavar="N",
        help="run this many storage nodes in each zone; a later start may add more (default: as before, or 1)",
    )
    add(
        "--auto-admins",
        type=int,
        choices=(1, 3),
        metavar="N",
        help="run this many members of the control plane; a later start may add more "
        "(one of: %(choices)s; default: as before, or 1)",
    )
    add(
        "--routers",
        type=number_between(1, ROUTERS_MAX),
        default=1,
        metavar="N",
        help="run this many routers, which share the endpoint's port (default: %(default)s)",
    )
    add("--region", type=region_name, help="give a new cluster this region (default: us-east-1)")
    add(
        "--regions",
        type=_regions,
        metavar="A,B",
        help="run a cluster for each of these regions, at --port and the next ports (default: one region)",
    )
    add("--only", type=region_name, metavar="REGION", help="run only this one of the --regions (default: all)")
    add(
        "--leaders",
        choices=("spread", "gathered"),
        help="spread the partitions' leaders over all nodes, or gather them on one "
        "(default: as before, or by the number of cores)",
    )
    add(
        "--replace-after",
        type=number_between(3, 86_400),
        metavar="SECONDS",
        help="replace a storage node that has been silent for this long (default: as before, or 300)",
    )
    add(
        "--partition-bytes",
        type=byte_size,
        metavar="SIZE",
        help="split a partition when it reaches this size (default: as before, or 10GiB)",
    )


def _add_security_options(up: Parser) -> None:
    add = up.add_argument_group("security").add_argument
    add(
        "--auth",
        choices=AUTH_MODES,
        help="choose whether signatures and policies are checked (default: as before, or off)",
    )
    add(
        "--credentials",
        type=Path,
        metavar="FILE",
        help="accept the users in this TOML file, besides those of trizone user (default: as before, or none)",
    )
    add(
        "--key-file",
        type=Path,
        metavar="FILE",
        help="encrypt users' secrets with the key in this file (default: as before, or a file in ~/.config/trizone)",
    )
    add("--encrypt", action="store_true", help="encrypt all tables on disk, at this and all later starts")
    add(
        "--encryption-key-file",
        type=Path,
        metavar="FILE",
        help="keep the tables' keys in this file; implies --encrypt (default: a file in ~/.config/trizone)",
    )
    add(
        "--tls",
        action="store_true",
        help="use mutual TLS between processes and HTTPS for clients, at this and all later starts",
    )


def _regions(text: str) -> tuple[str, ...]:
    return tuple(region_name(name) for name in text.split(","))


def _up(arguments: argparse.Namespace) -> int:
    from trizone.operator_tools.launcher.background import detached

    return detached(partial(_run, arguments)) if arguments.detach else _run(arguments, lambda: None)


def _container(arguments: argparse.Namespace) -> int:
    """Run the cluster as the container image's main process, and signal its readiness to the health check."""
    if not image.is_image():
        raise CommandError(
            "Only the container image serves all addresses without authentication; "
            f"elsewhere give trizone up the options --host {ALL_ADDRESSES} --auth enforce."
        )

    from trizone.operator_tools.container.exposure import check_default_auth

    _add_environment(arguments)
    if not (arguments.auth or dict(arguments.set).get("auth") or arguments.ephemeral or arguments.single_process):
        check_default_auth(arguments.data or DATA_DEFAULT)
    # Commands inside the container look in ./data by default. If the cluster is elsewhere, record its port for them.
    if arguments.port and (arguments.ephemeral or arguments.single_process or arguments.data):
        with contextlib.suppress(OSError):  # commands still find the cluster with --port
            image.PORT_FILE.write_text(str(arguments.port))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as ready:

        def on_ready() -> None:
            with contextlib.suppress(OSError):  # another container on the host's network has the name
                ready.bind(READY_SOCKET)
            with contextlib.suppress(OSError):
                print(awaited_lines(arguments.port), flush=True)

        return _run(arguments, on_ready)


def _add_environment(arguments: argparse.Namespace) -> None:
    """Take settings from TRIZONE_… variables, since some CI services cannot pass arguments to a container."""
    from trizone.cluster.configuration import environment_values
    from trizone.cluster.settings import SettingsError

    try:
        values = environment_values(os.environ)
        if region := values.pop("region", None):
            arguments.region = arguments.region or region_name(region)
    except (SettingsError, argparse.ArgumentTypeError) as error:
        raise CommandError(str(error)) from None
    if values.get("auth") in AUTH_MODES:
        auth = values.pop("auth")
        arguments.auth = arguments.auth or auth
    arguments.console |= _is_on(image.CONSOLE_VARIABLE)
    arguments.dax |= _is_on(image.DAX_VARIABLE)
    arguments.single_process |= _is_on(image.SINGLE_PROCESS_VARIABLE)
    arguments.isolate |= _is_on(image.ISOLATE_VARIABLE)
    if arguments.single_process and os.environ.get(image.START_VARIABLE, image.PLAIN) != image.PLAIN:
        # The container was started with DynamoDB Local's command line, so answer GET / as that does.
        values.setdefault("root_status", "400")
    if seed := os.environ.get(image.SEED_VARIABLE):
        arguments.seed = arguments.seed or Path(seed)
    if stack := os.environ.get(image.STACK_VARIABLE):
        arguments.stack = arguments.stack or Path(stack)
    values.pop("metrics_listen", None)  # the image sets it for containers that run a single process
    arguments.set = [*values.items(), *arguments.set]


def _is_on(variable: str) -> bool:
    value = os.environ.get(variable) or "off"
    if value not in ("on", "off"):
        raise CommandError(f"{variable} is on or off, not {value!r}.")
    return value == "on"


def _run(arguments: argparse.Namespace, on_ready: Callable[[], None]) -> int:
    """Validate the options, run a test server, several regions or one cluster, and return the exit code."""
    with without_garbage_collection():
        from trizone.cluster.cache_settings import DAX_PORT
        from trizone.operator_tools.launcher.options import UpOptions

    if arguments.ephemeral and arguments.data is not None:
        raise CommandError("Use either --data or --ephemeral: an ephemeral cluster keeps no data.")
    of_placement = () if arguments.single_process else ("leaders", "replace_after")
    for name in ("partition_bytes", "throttling", "root_status", *of_placement):
        if value := getattr(arguments, name):
            arguments.set = [*arguments.set, (name, str(value))]
    if arguments.dax and arguments.dax_port is None:
        arguments.dax_port = DAX_PORT if arguments.port else 0
    options = UpOptions(
        data=arguments.data or DATA_DEFAULT,
        port=arguments.port,
        nodes_per_zone=arguments.nodes_per_zone,
        auto_admins=arguments.auto_admins,
        routers=arguments.routers,
        region=arguments.region,
        ephemeral=arguments.ephemeral or arguments.single_process,
        single_process=arguments.single_process,
        auth=arguments.auth,
        credentials=arguments.credentials,
        key_file=arguments.key_file,
        tls=arguments.tls,
        encrypt=arguments.encrypt,
        encryption_key_file=arguments.encryption_key_file,
        settings=dict(arguments.set),
        unset=arguments.unset,
        host=arguments.host,
        detach=arguments.detach,
        console=arguments.console or arguments.console_port is not None,
        console_port=arguments.console_port,
        dax_port=arguments.dax_port,
        container=arguments.command == "container",
        stack=tuple(template_argv(arguments)),
        seed=arguments.seed,
        append=arguments.append,
    )
    if arguments.append and not arguments.seed:
        raise CommandError("--append needs --seed.")
    if arguments.only and not arguments.regions:
        raise CommandError("--only needs --regions.")
    if arguments.single_process:
        with without_garbage_collection():
            from trizone.cli.single_process import up_single_process
        return up_single_process(arguments, options, on_ready)
    if arguments.isolate:
        raise CommandError("--isolate needs --single-process.")
    if arguments.regions:
        if arguments.tls:
            raise CommandError("--tls does not go with --regions.")
        from trizone.operator_tools.launcher.regions import up_regions

        return up_regions(options, arguments.regions, arguments.only, on_ready)
    from trizone.operator_tools.launcher.launcher import up

    return up(options, on_ready)


def _run_program(arguments: argparse.Namespace) -> int:
    """Run the command of `trizone run`, and return its exit code."""
    command = arguments.program[1:] if arguments.program[:1] == ["--"] else arguments.program
    if not arguments.check:
        for name in ("report", "sarif", "baseline", "only", "fail_on_race", "fail_on_unrepeated"):
            if getattr(arguments, name):
                raise CommandError(f"--{name.replace('_', '-')} needs --check.")
    if arguments.fail_on_race and not arguments.pytest:
        raise CommandError("--fail-on-race needs --pytest, because the check finds races only there.")
    if arguments.fail_on_unrepeated and arguments.pytest:
        raise CommandError("--fail-on-unrepeated does not go with --pytest, where the check reruns each test itself.")
    if arguments.pytest:
        return _run_pytest(arguments, command)
    with without_garbage_collection():
        from trizone.cli.single_process import run_with_server
    return run_with_server(arguments, command)


def _run_pytest(arguments: argparse.Namespace, command: list[str]) -> int:
    """Run pytest with the Trizone plugin. `pytest` is prepended to a command that is empty or starts with "-"."""
    from trizone.testing.server.pytest_program import run_pytest

    given = [name for name in ("isolate", "port", "region", "seed", "set") if getattr(arguments, name)]
    if given or template_argv(arguments):
        option = given[0] if given else "stack"
        raise CommandError(f"--{option} does not go with --pytest, whose plugin starts its own server.")
    options = ["--trizone-check" if arguments.check else "--trizone"]
    options += [f"--trizone-only={each}" for each in arguments.only]
    if arguments.fail_on_race:
        options.append("--trizone-fail-on-race")
    for name in ("report", "sarif", "baseline"):
        if file := getattr(arguments, name):
            options.append(f"--trizone-{name}={file.absolute()}")
    if arguments.ci:
        options.append("--trizone-ci")
    if arguments.keep_credentials:
        options.append("--trizone-keep-credentials")
    if arguments.lenient:
        options.append("--trizone-lenient")
    if not command or command[0].startswith("-"):
        command = ["pytest", *command]
    return run_pytest(command, options, for_ci=arguments.ci, keep_credentials=arguments.keep_credentials)


def add_console_port(command: Parser) -> None:
    """Add the option --console-port, which `trizone console` shares."""
    command.add_argument(
        "--console-port",
        type=port_number,
        metavar="PORT",
        help="serve the console at this port; 0 takes a free one (default: the endpoint's port plus 100, if free)",
    )
