"""The shell's state, and the running of one statement or command."""

import re
import shlex
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from trizone.api.http.messages import CLUSTER_HEADER
from trizone.cli.shell import results
from trizone.cli.shell.options import ShellOptions
from trizone.cli.shell.schema import Names
from trizone.cli.shell.statements import IN_DOUBT, Execution, described
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item
from trizone.errors import CommandError, UnreachableError
from trizone.toolkit.client.cluster_routers import ClusterRouters
from trizone.toolkit.client.destination import server_kind
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.terminal.progress import warn
from trizone.toolkit.terminal.tables import print_wrapped
from trizone.toolkit.terminal.text import confirm_loss, printable

IDLE_S = 1.0
"""After a longer pause the connection is renewed. A server may have closed it, and a write is not sent twice."""
WARNINGS_MAX = 5
"""How many likely mistakes are named for one statement."""
_OTHER_DIALECTS = {r"show\s+tables\s*": "\\tables", r"desc(?:ribe)?\s+(?:table\s+)?(?=\S)": "\\describe "}
"""How statements of other databases begin, and the commands that they stand for here."""


@dataclass(frozen=True)
class ShellCommand:
    """A backslash command. `run` gets the shell and the words that `usage` names; those in brackets are optional."""

    name: str
    usage: str
    summary: str
    run: Callable[..., None]
    aliases: tuple[str, ...] = ()
    uses_cluster: bool = True

    def accepts(self, count: int) -> bool:
        """Return whether the command takes this many words."""
        words = self.usage.split()
        required = sum(not word.startswith("[") for word in words)
        return required <= count and (count <= len(words) or "..." in self.usage)


class Shell:
    """A connection to one cluster, with the user's choices. It raises ClientError if no Trizone answers."""

    def __init__(self, cluster: ClusterRouters, options: ShellOptions, commands: Sequence[ShellCommand]) -> None:
        self.cluster = cluster
        self.options = options
        self.commands = list(commands)
        self.has_quit = False
        self._has_written_csv = False
        self._last_start = time.monotonic()
        self._pager: Callable[[], bool] | None = None
        if isinstance(cluster.target, Endpoint) and server_kind(cluster.target.host) == "aws":
            raise CommandError(f"{cluster.target} is DynamoDB on AWS, and the shell works only on Trizone.")
        router = cluster.router
        if server_kind(router.probe().host, router.headers) != "trizone":
            raise router.foreign()
        self._cluster_tag = router.headers.get(CLUSTER_HEADER)
        self.endpoint = cluster.endpoint()
        self.client = RouterClient(router.endpoint, router.variables)
        self.names = Names(RouterClient(router.endpoint, router.variables, interactive=True))
        results.prepare_output()

    @property
    def is_interactive(self) -> bool:
        """Whether a person types at the prompt."""
        return self._pager is not None

    def attach_terminal(self, pager: Callable[[], bool]) -> None:
        """Ask `pager` before each further screen of a table whether to go on."""
        self._pager = pager

    def add_commands(self, commands: Sequence[ShellCommand]) -> None:
        """Offer these commands too, first in the help."""
        self.commands = [*commands, *self.commands]

    def choose(self, options: ShellOptions) -> None:
        """Use these options from now on."""
        self.options = options

    def quit(self) -> None:
        """Run nothing further."""
        self.has_quit = True

    def run(self, text: str, place: str = "") -> None:
        """Run a statement or a command, and write its result. Raises CommandError and ClientError.

        Warnings begin with `place`.
        """
        for beginning, command in _OTHER_DIALECTS.items():
            if found := re.match(beginning, text, re.IGNORECASE):
                text = command + text[found.end() :]
        try:
            if text.startswith("\\"):
                self._run_command(text[1:])
            else:
                self._run_statement(text, place)
            sys.stdout.flush()
        except ApiError as error:
            raise CommandError(described(error), code=1) from None
        except BrokenPipeError:
            raise
        except OSError as error:
            raise CommandError(f"The result cannot be written: {error.strerror}.", code=1) from None

    def show(self, items: Iterable[Item], first_columns: Sequence[str] = ()) -> None:
        """Write items in the chosen format."""
        match self.options.format:
            case "table":
                results.write_table(items, first_columns, self._pager)
            case "csv":
                self._has_written_csv |= results.write_csv(items, is_first=not self._has_written_csv)
            case name:
                results.write_json(items, is_typed=name == "typed-json")

    @property
    def has_reader(self) -> bool:
        """Whether remarks are shown: beside tables, and to a person who watches a script."""
        return self.options.format == "table" or sys.stderr.isatty()

    def remark(self, text: str) -> None:
        """Tell a person something, without mixing it into JSON or CSV."""
        if self.has_reader:
            sys.stdout.flush()
            if self.options.format == "table":
                print_wrapped(text)
            else:
                print(printable(text), file=sys.stderr)

    def reconnect_after_pause(self) -> None:
        """Renew the connection if it has been idle. Raises CommandError unless the same cluster answers."""
        if time.monotonic() - self._last_start > IDLE_S:
            self.client.close()
            self.client = RouterClient(self.client.endpoint, self.client.variables)
            unsigned = RouterClient(self.client.endpoint, {**self.client.variables, "AWS_ACCESS_KEY_ID": ""})
            try:
                unsigned.probe()
            except UnreachableError:
                advice = "If it was restarted with other options, start the shell again."
                raise CommandError(f"The cluster at {self.endpoint} does not answer. {advice}", code=1) from None
            if unsigned.headers.get(CLUSTER_HEADER) != self._cluster_tag:
                raise CommandError(f"Another server has taken over {self.endpoint}; start the shell again for it.", 1)
        self._last_start = time.monotonic()

    def _run_statement(self, text: str, place: str) -> None:
        self.reconnect_after_pause()
        execution = Execution(text, self.client, self.names, is_consistent=self.options.is_consistent)
        self._warn_of_mistakes(execution, place)
        try:
            self.show(execution.items(), execution.first_columns() if self.options.format == "table" else ())
        except ApiError as error:
            raise CommandError(execution.explain(error), code=1) from None
        except KeyboardInterrupt:
            if not execution.is_read:
                print(f"\n{IN_DOUBT}", file=sys.stderr)
            raise
        if self.has_reader:
            self.remark(execution.summary())

    def _warn_of_mistakes(self, execution: Execution, place: str) -> None:
        """Print a statement's likely mistakes. Raises CommandError if the statement is therefore not to be run."""
        warnings = execution.warnings()
        for warning in warnings[:WARNINGS_MAX]:
            warn(f"{place}Warning: {warning}")
        if warnings and self.options.fails_on_warning:
            raise CommandError("The statement was not run, because of --fail-on-warning.", code=1)
        if not warnings or not execution.is_write or self.options.ignores_warnings:
            return
        if not self.is_interactive:
            raise CommandError("The statement was not run; correct it, or add --ignore-warnings.", code=1)
        confirm_loss("This write may not do what you mean.", "Nothing was changed.")
        self.reconnect_after_pause()

    def _run_command(self, text: str) -> None:
        try:
            name, *words = shlex.split(text) or [""]
        except ValueError:
            raise CommandError("A quote is not closed, or the command ends with a backslash.", code=1) from None
        by_name = {alias: command for command in self.commands for alias in (command.name, *command.aliases)}
        if (command := by_name.get(name.lower())) is None:
            meant = closest(name, [command.name for command in self.commands])
            advice = suggestion(meant and f"\\{meant}") or " \\help lists them."
            raise CommandError(f"There is no command \\{name}.{advice}", code=1)
        if not command.accepts(len(words)):
            raise CommandError(f"Write it as: \\{command.name} {command.usage}".rstrip(), code=1)
        if command.uses_cluster:
            self.reconnect_after_pause()
        command.run(self, *words)
