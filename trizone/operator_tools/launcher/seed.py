"""Prepares the cluster of `trizone up`: deploys a template (`--stack`) and loads initial items (`--seed`).

Each step runs in a child process, while `EndpointGate` keeps clients away. Marker files in the data directory, `data`,
record how far the seed has got, so that it is loaded only once. The child writes `BEGUN_FILE` and `DONE_FILE`.
`SERVED_FILE` replaces the first if the cluster serves clients before the seed is complete.
"""

import asyncio
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from trizone.cluster.configuration import PARENT_VARIABLE
from trizone.cluster.system.files import sync_directory
from trizone.data_tools.loading.seed_files import BEGUN_FILE, DONE_FILE, SERVED_FILE


class EndpointGate:
    """A pipe that routers inherit. They serve the endpoint once its other end is closed."""

    def __init__(self) -> None:
        self.descriptor, self._writing = os.pipe()

    def open(self) -> None:
        """Let the routers serve, also those that start later. Call it once."""
        os.close(self._writing)


def is_due(seed: Path | None, data: Path) -> bool:
    """Return whether this start has to load `seed`."""
    return seed is not None and not os.path.exists(data / DONE_FILE)


def note_serving(data: Path) -> None:
    """Record that clients may change the tables of an unfinished seed. Call it before a start that loads no seed."""
    if os.path.exists(data / BEGUN_FILE):
        (data / BEGUN_FILE).replace(data / SERVED_FILE)
        sync_directory(data)


async def load(
    seed: Path, data: Path, endpoint: str, environment: Mapping[str, str], *, append: bool, stack: Sequence[str] = ()
) -> bool:
    """Load the seed in a child process, and return whether that succeeded. The child explains a failure.

    `stack` is a template's path and options, as words of a command line. With --seed among them, the child loads the
    seed files that the template names.
    """
    arguments = [str(seed), str(data), endpoint, "append" if append else ""]
    if "--seed" in stack:
        arguments.extend(stack)
    return await _run("seed_loader", arguments, environment)


async def deploy(stack: Sequence[str], data: Path, endpoint: str, environment: Mapping[str, str]) -> bool:
    """Deploy a template in a child process, and return whether that succeeded. `stack` is its path and options."""
    return await _run("stacks", [endpoint, str(data), *stack], environment)


async def _run(module: str, arguments: Sequence[str], environment: Mapping[str, str]) -> bool:
    """Run a module of `trizone.cli` as a child process, and return whether it succeeded. Cancelling kills it."""
    command = [sys.executable, "-P", "-m", f"trizone.cli.{module}", *arguments]
    loader = await asyncio.create_subprocess_exec(
        *command,
        env={**os.environ, **environment, PARENT_VARIABLE: str(os.getpid())},
    )
    try:
        return await loader.wait() == 0
    finally:
        if loader.returncode is None:
            loader.kill()
