"""`trizone up --regions A,B`: several regions on one machine, each a whole cluster with an endpoint of its own.

Each region lives in a folder of its own below the data directory, exactly as a cluster of `trizone up` does; beside
them regions.json keeps the ports at which their replicators find each other. With `--only` one region is run by itself,
so that regions can be stopped and started one by one.

A *replicator* is the process that exchanges a region's changes to global tables with the other regions.
"""

import asyncio
import fcntl
import json
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from trizone.cluster.runtime.file_kinds import exists
from trizone.errors import CommandError, explaining_os_errors
from trizone.operator_tools.launcher.composition import RegionPlan
from trizone.operator_tools.launcher.greeting import announce_ready, regions_greeting
from trizone.operator_tools.launcher.launcher import Launcher, load_or_bootstrap
from trizone.operator_tools.launcher.options import UpOptions, check_options
from trizone.operator_tools.launcher.remembered import with_remembered
from trizone.operator_tools.launcher.supervisor import on_signals
from trizone.toolkit.local import ports
from trizone.toolkit.local.data_directory import (
    REGIONS_FILE,
    REGIONS_FORMAT,
    DataDirectory,
    hide_from_git,
    known_replicators,
    write_json,
)
from trizone.toolkit.local.temporary import temporary_folder


@dataclass(frozen=True)
class RegionPorts:
    """Ports of the loopback address: of a region's endpoint (0: a free one), and of its replicator."""

    endpoint: int
    replicator: int


def up_regions(options: UpOptions, names: Sequence[str], only: str | None, on_ready: Callable[[], None]) -> int:
    """Run these regions, or `only` one of them, until SIGINT or SIGTERM, and return the exit code.

    Raises CommandError when one of them cannot start.
    """
    if len(set(names)) != len(names) or len(names) < 2:
        raise CommandError("--regions names at least two regions, each of them once.")
    if only is not None and only not in names:
        raise CommandError(f"Region {only} is not among those that --regions names.")
    if options.region is not None:
        raise CommandError("Use either --region or --regions.")
    with ExitStack() as stack:
        path = options.data.absolute()
        if options.ephemeral:
            path = stack.enter_context(temporary_folder()) / "data"
        chosen = [only] if only else names
        own = {name: with_remembered(options, path, path / name) for name in chosen}
        for each in own.values():
            check_options(each, [path / name for name in chosen])
        with explaining_os_errors(f"{path} cannot be written to"):
            found = region_ports(path, names, options.port)
            launchers = [_launcher(stack, path, name, own[name], found) for name in chosen]
        return asyncio.run(_run(launchers, own[chosen[0]], on_ready))


def _launcher(stack: ExitStack, path: Path, name: str, options: UpOptions, found: dict[str, RegionPorts]) -> Launcher:
    """Lock a region's folder and return its launcher. `found` has the ports of all regions, in order."""
    directory = DataDirectory(path / name)
    directory.lock()
    stack.callback(directory.unlock)
    holder = stack.enter_context(ports.hold(found[name].endpoint, options.host))
    position = list(found).index(name)
    # A port that the user has named counts up from region to region. None and 0 stay as they are.
    console_port = options.console_port and options.console_port + position
    dax_port = options.dax_port and options.dax_port + position
    options = replace(options, region=name, console_port=console_port, dax_port=dax_port)
    if position > 0:  # only the first region loads the initial items (--seed) and the template (--stack)
        options = replace(options, seed=None, stack=())
    if options.ephemeral:
        options = options.with_temporary_key(path / f"{name}.key")
    plan = plan_of(name, found, forwards=position == 0 and _has_one_endpoint(path))
    return Launcher(directory, load_or_bootstrap(directory, options), options, holder, plan)


def plan_of(name: str, found: dict[str, RegionPorts], *, forwards: bool) -> RegionPlan:
    """Return a region's settings for reaching the other regions."""
    addresses = {region: f"{ports.HOST}:{each.replicator}" for region, each in found.items()}
    peers = tuple(f"{region}={address}" for region, address in addresses.items() if region != name)
    return RegionPlan(tuple(found), addresses[name], peers, forwards)


async def _run(launchers: Sequence[Launcher], options: UpOptions, on_ready: Callable[[], None]) -> int:
    """Run all regions, and stop them all if one exits."""

    def stop() -> None:
        for launcher in launchers:
            launcher.on_signal()

    on_signals(stop)
    tasks = [asyncio.create_task(launcher.serve()) for launcher in launchers]
    greeting = asyncio.create_task(_greet(launchers, options, on_ready))
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    greeting.cancel()
    for launcher, task in zip(launchers, tasks, strict=True):
        if not task.done():
            launcher.end()
    results = await asyncio.gather(*tasks, return_exceptions=True)
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return max(result for result in results if isinstance(result, int))


async def _greet(launchers: Sequence[Launcher], options: UpOptions, on_ready: Callable[[], None]) -> None:
    await asyncio.gather(*(launcher.is_ready.wait() for launcher in launchers))
    announce_ready(regions_greeting([launcher.started for launcher in launchers], options), on_ready)


# --- regions.json ---


def _has_one_endpoint(path: Path) -> bool:
    """Return whether the first region's endpoint serves all regions by default. regions.json must be valid or missing.

    It does not in a folder of version 0.5.0 or older, whose clients may have stored their data with any signature.
    """
    if not exists(path / REGIONS_FILE):
        return not any(path.glob("*/cluster.json"))
    return json.loads((path / REGIONS_FILE).read_bytes()).get("one_endpoint") is True


def region_ports(path: Path, names: Sequence[str], endpoint: int) -> dict[str, RegionPorts]:
    """Return the ports of all regions in the order of `names`, and save the replicators' in regions.json.

    Endpoints count up from `endpoint`. Known replicators keep their ports. Raises CommandError and OSError.
    """
    path.mkdir(parents=True, exist_ok=True)
    if not any(path.iterdir()):  # another folder may hold the user's own files
        hide_from_git(path)
    if exists(path / "cluster.json"):
        raise CommandError(f"The folder {path} holds a cluster of a single region; name another with --data.")
    with (path / "regions.lock").open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # one launcher at a time chooses ports
        known = known_replicators(path)
        taken = {name: {"replicator": port} for name, port in known.items()}
        running = {name for name in known if DataDirectory(path / name).in_use()}
        # A running region's port is in use, and must not be chosen anew. The result has the regions in `taken` too.
        chosen = ports.choose({name: ("replicator",) for name in names if name not in running}, taken, shared=True)
        # `names` come first, because commands use the first region in the file.
        replicators = {name: chosen[name]["replicator"] for name in (*names, *chosen)}
        content = {"format": REGIONS_FORMAT, "replicators": replicators, "one_endpoint": _has_one_endpoint(path)}
        write_json(path / REGIONS_FILE, content)
    return {
        name: RegionPorts(endpoint + number if endpoint else 0, replicators[name]) for number, name in enumerate(names)
    }
