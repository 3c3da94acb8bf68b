"""Sets up and ends one process's test run on Trizone, for pytest and unittest alike.

It starts the test server, and installs this package's patches of botocore, moto and child processes. The endpoint
variables are AWS's environment variables that point child processes at the server.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, suppress
from typing import ClassVar, Final

from trizone.testing.redirect.child import ServerProcess
from trizone.testing.redirect.environments import ChildEnvironments, changed_environment, hidden_keys, set_variables
from trizone.testing.redirect.identities import patch_identities
from trizone.testing.redirect.lifetimes import TableLifetimes
from trizone.testing.redirect.moto_buckets import MotoBuckets
from trizone.testing.redirect.moto_stacks import MotoStacks
from trizone.testing.redirect.patches import Patches
from trizone.testing.redirect.redirect import Redirect
from trizone.testing.redirect.summary import LENIENT_SUITE, count_line, definition_lines, refusal_lines
from trizone.toolkit.local.aws_environment import ENDPOINT_VARIABLES, IGNORES_ENDPOINTS, region_in
from trizone.toolkit.terminal.text import printable

ADVICE: Final = "These tests do not call DynamoDB, are marked trizone_off, or replace botocore's clients with mocks."
SERVER_ENDED: Final = "Trizone's server ended before the tests did, so its requests are not counted."
OFF: Final = "trizone_off"
"""The marker, and the attribute of a test or its class, that leaves it to its mock."""


class SuiteRun:
    """A test run, whose requests go to its server until `close`. `warnings` and `has_failed` are for the summary.

    It hides the user's AWS credentials, unless `keep_credentials`. The runner of a run `for_ci` fails if no request
    arrives. A `lenient` run repairs the table definitions that only moto accepts. `definitions` has the summary's line
    for each.
    """

    current: ClassVar[SuiteRun | None] = None

    def __init__(self, *, lenient: bool = False, for_ci: bool = False, keep_credentials: bool = False) -> None:
        self.for_ci = for_ci
        self.has_failed = False
        self.warnings: list[str] = []
        self.definitions: dict[str, str] = {}
        stack = ExitStack()
        self._stack = stack
        self.process = ServerProcess(repairs=lenient)
        stack.callback(self.process.close)
        patches = Patches()
        self.patches = patches
        stack.callback(patches.close)
        self.tables = TableLifetimes(self.process, patches)
        self._redirect = Redirect(self.process, patches, self.warnings.append)
        stack.callback(self._redirect.close)
        patch_identities(patches, self._is_off)
        # These two constructors install patches, which keep the objects alive.
        MotoStacks(self.process, patches, self._is_off, self.warnings.append)
        MotoBuckets(self.process, patches, self._is_off, self.warnings.append)
        stack.enter_context(changed_environment({"AWS_EC2_METADATA_DISABLED": "true"}))
        keys = {} if keep_credentials else stack.enter_context(hidden_keys(patches))
        self._children = ChildEnvironments(self.process.endpoint, patches, self.warnings.append, keys=keys)
        self._children.export()
        stack.callback(self.restore_endpoint_variables)
        stack.callback(setattr, SuiteRun, "current", SuiteRun.current)
        SuiteRun.current = self

    def close(self) -> None:
        """Undo the patches and stop the server."""
        self._stack.close()

    def leave_to_mock(self, is_off: bool) -> bool:
        """Stop or resume the redirection of this process's calls, and return the previous state."""
        before = self._redirect.is_off
        self._redirect.is_off = is_off
        return before

    def _is_off(self) -> bool:
        return self._redirect.is_off

    def label_requests(self, origin: Callable[[int], str]) -> None:
        """Give each request a header from `origin`, which tells `pytest --trizone-check` the line that made it."""
        self._redirect.origin = origin

    def set_endpoint_variables(self) -> None:
        """Show the endpoint in `os.environ`. Call it once the suite's imports have set their own variables."""
        variables = self._own_variables()
        for name, value in variables.items():
            previous = os.environ.get(name)
            if previous != value:
                self._redirect.hidden[name] = previous  # the suite's own value, or None, to be restored later
        set_variables(variables)

    def restore_endpoint_variables(self) -> None:
        """Give the variables the values that they would have without this run, and stop redirecting children."""
        self._children.stop()
        set_variables({name: os.environ.get(name) for name in self._own_variables()} | self._redirect.hidden)

    def _own_variables(self) -> dict[str, str]:
        overridden = {IGNORES_ENDPOINTS: "false"} if IGNORES_ENDPOINTS in os.environ else {}
        return dict.fromkeys(ENDPOINT_VARIABLES, self.process.endpoint) | overridden

    def region_of(self, table: str = "") -> str:
        """Return a region that has this table, or without a table any region in use.

        The region of the latest request is preferred. If no region qualifies, return that of the environment.
        """
        regions = self.process.call("regions", table=table)
        if self._redirect.region in regions:
            return str(self._redirect.region)
        return str(regions[0]) if regions else region_in(os.environ)

    def beside_own_cluster(self) -> AbstractContextManager[None]:
        """Return a block in which a test may point its child processes at a cluster of its own, or anything local."""
        return self._children.beside_own_cluster()

    def end_faults(self, test: str) -> None:
        """End the faults of this test, and note those that no request has met."""
        if self.tables.keeps_faults:  # true once the test has set a fault
            self.tables.keeps_faults = False
            self.warnings += [f"a fault was never hit: {fault} in {test}" for fault in self.process.call("end_faults")]

    def take_latest(self) -> str:
        """Return the last requests since the previous call, a line each."""
        with suppress(RuntimeError):
            return "\n".join(map(printable, self.process.call("take_latest")))
        return "Trizone's server has ended."

    def requests(self) -> int:
        """Return how many requests have arrived. If the server has died, warn and return 0."""
        try:
            return int(self.process.call("requests"))
        except RuntimeError:
            self.warnings.append(SERVER_ENDED)
            return 0

    def refused(self) -> list[str]:
        """Return a line for each distinct request that the server has refused as invalid. Note `definitions`."""
        with suppress(RuntimeError):
            lines, definitions = self.process.call("refused")
            self.definitions |= definitions
            return list(lines)
        return []

    def invalid_lines(self, refused: Sequence[str]) -> list[str]:
        """Return the summary of repaired definitions and, if the run has failed, of these invalid requests."""
        lines = refusal_lines(refused if self.has_failed else [])
        return lines + definition_lines(
            self.definitions.values(), LENIENT_SUITE, are_repaired=self.process.repairs, has_failed=self.has_failed
        )

    def summary(self, requests: int, refused: Sequence[str]) -> list[str]:
        """Return the lines for the end of the run, with the requests of all its workers."""
        lines = self.invalid_lines(refused)
        lines += [printable(f"Warning: {warning}") for warning in dict.fromkeys(self.warnings)]
        if requests or SERVER_ENDED not in self.warnings:
            lines.insert(0, count_line(requests, ADVICE, is_required=self.for_ci))
        return lines


def finish(run: SuiteRun) -> None:
    """Print the summary and close the run."""
    run.end_faults("this run")
    print(*run.summary(run.requests(), run.refused()), sep="\n", file=sys.stderr)
    run.close()
