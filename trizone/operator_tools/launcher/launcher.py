"""Runs `trizone up`: a cluster on one machine, one process per service.

The launcher acts only as a supervisor and health checker; the services do not depend on it. It writes their settings
files, runs `trizone router|storagenode|autoadmin --config FILE`, restarts processes that die, and stops them in order.

The command line calls `up`; with several regions, `regions.py` runs one `Launcher` for each. A *member* is the
description of one process, and a `Child` supervises it. A storage node is a *spare* child: the cluster works without
it, so one that cannot use its data is only *unfit*, and is retried.

Before clients are let in, it may deploy a *stack* (a CloudFormation template) and load a *seed* (initial items).
"""

import asyncio
import contextlib
import ipaddress
import os
import socket
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from trizone.cluster.configuration import GATE_VARIABLE, PREFIX
from trizone.cluster.identity.set_aside import times_set_aside
from trizone.cluster.ids import cluster_id, zones_of
from trizone.cluster.runtime.image import PLAIN, START_VARIABLE
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.system.kernel import usable_cores
from trizone.cluster.system.processes import raise_small_file_limit
from trizone.errors import CommandError
from trizone.migration.revival import revive
from trizone.operator_tools.launcher import privacy, remembered, seed
from trizone.operator_tools.launcher.access import access_of
from trizone.operator_tools.launcher.composition import (
    REPLICATOR,
    ProcessSpec,
    RegionPlan,
    auto_admin_names,
    compose,
    leaders_for,
    node_names,
    ports_wanted,
    with_settings,
    write_settings,
)
from trizone.operator_tools.launcher.console import ConsoleListener
from trizone.operator_tools.launcher.encryption import SETTING, hides_keys, with_key_file
from trizone.operator_tools.launcher.greeting import Started, announce_ready, greeting, say
from trizone.operator_tools.launcher.log_tail import LogTail, follow
from trizone.operator_tools.launcher.lost_folder import wait_until_lost
from trizone.operator_tools.launcher.node_faults import serve_node_faults
from trizone.operator_tools.launcher.options import UpOptions, check_options
from trizone.operator_tools.launcher.readiness import wait_for_roll_call, wait_until_ready, wait_until_served
from trizone.operator_tools.launcher.supervisor import Child, Command, on_signals
from trizone.operator_tools.launcher.tls import make_certificates, with_certificates
from trizone.toolkit.local import ports
from trizone.toolkit.local.announcing import announced
from trizone.toolkit.local.data_directory import (
    CERTIFICATES_FOLDER,
    ClusterFile,
    DataDirectory,
    ProcessRecord,
    RunFile,
    hide_from_git,
)
from trizone.toolkit.local.parent import import_path
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.text import command_line

GRACE_S = {"cache": 5.0, "router": 5.0, "replicator": 5.0, "storagenode": 10.0, "autoadmin": 5.0}
"""The shutdown order, and each service's grace period."""
SLOW_START_S = 15.0
"""How long a start may take before the launcher says what it waits for."""
REMOVED_CHECK_INTERVAL_S = 2.0
"""How often a start that is overdue looks for nodes that were removed from the cluster."""
DUPLICATE_SIGNAL_S = 0.5
"""A second Ctrl-C after this time kills everything. An earlier one is a duplicate signal, as under make."""


def up(options: UpOptions, on_ready: Callable[[], None]) -> int:
    """Run a cluster until SIGINT or SIGTERM, and return the exit code. Raises CommandError when it cannot start.

    `on_ready` is called once the cluster serves.
    """
    with contextlib.ExitStack() as stack:
        path = options.data
        if options.ephemeral:
            folder = stack.enter_context(temporary_folder())
            path = folder / "data"
            options = options.with_temporary_key(folder / "cluster.key")
        options = remembered.with_remembered(options, path, path)
        check_options(options, [path])
        directory = DataDirectory(path)
        directory.lock()
        stack.callback(directory.unlock)
        holder = stack.enter_context(ports.hold(options.port, options.host))
        try:
            cluster = load_or_bootstrap(directory, options)
            launcher = Launcher(directory, cluster, options, holder)
        except OSError as error:
            raise CommandError(f"{directory} cannot be written to: {error.strerror}.") from None
        return asyncio.run(launcher.run(on_ready))


def load_or_bootstrap(directory: DataDirectory, options: UpOptions) -> ClusterFile:
    """Load the description of the directory's cluster, or bootstrap a new one, and save what the options change.

    An existing cluster can gain nodes and auto-admins, but not lose them or change its region: that raises
    CommandError.
    """
    cluster = directory.cluster()
    if cluster is None:
        region = options.region or "us-east-1"
        cluster = ClusterFile(cluster_id(SystemRandom()), region, zones_of(region), options.nodes_per_zone or 1)
        cluster.auth = options.auth or "off"
        cluster.auto_admins = options.auto_admins or 1
        cluster.tls = options.tls
        cluster = with_key_file(directory, cluster, options)
        directory.write_cluster(cluster)
        hide_from_git(directory.path)
        return cluster
    if options.region not in (None, cluster.region):
        raise CommandError(f"The cluster in {directory} is of region {cluster.region}, which cannot be changed.")
    wanted = options.nodes_per_zone or cluster.nodes_per_zone
    if wanted < cluster.nodes_per_zone:
        raise CommandError(
            f"The cluster in {directory} has {cluster.nodes_per_zone} nodes per zone; nodes cannot be taken away here."
        )
    admins = options.auto_admins or cluster.auto_admins
    if admins < cluster.auto_admins:
        raise CommandError(
            f"The cluster in {directory} has {cluster.auto_admins} auto-admins; they cannot be taken away here."
        )
    auth = options.auth or cluster.auth
    tls = options.tls or cluster.tls
    changed = replace(cluster, nodes_per_zone=wanted, auto_admins=admins, auth=auth, tls=tls)
    changed = with_key_file(directory, changed, options)
    if changed != cluster:
        directory.write_cluster(changed)
    return changed


class Launcher:
    """One run of one region's cluster, from choosing its ports to stopping its processes."""

    def __init__(
        self,
        directory: DataDirectory,
        cluster: ClusterFile,
        options: UpOptions,
        holder: socket.socket,
        regions: RegionPlan | None = None,
    ) -> None:
        """Choose the ports, and write each process's settings file. No process starts yet.

        `holder` is the socket that reserves the endpoint's port. `regions` is given if the cluster is one of several.
        """
        raise_small_file_limit()
        self.region = cluster.region
        self._directory = directory
        self._is_region = regions is not None
        self._has_lost_folder = False
        self._options = options
        self._host, self._port = holder.getsockname()
        self._log = directory.logs / "launcher.log"
        # A copy of the directory has the same ids, and remembers the original's ports. This keeps the two apart.
        self._launch_id = SystemRandom().bytes(8).hex()

        self._root = directory.path.parent if self._is_region else directory.path
        with contextlib.suppress(OSError):  # a cluster must start on a full disk
            remembered.keep_former(options, self._root, directory)
        if taken := remembered.describe_taken(options, directory.path):
            say(taken)

        # Describe the processes.
        wanted = ports_wanted(cluster, options.routers)
        if regions is not None:
            wanted[REPLICATOR] = ("metrics",)
        if options.dax_port is not None:
            wanted["cache"] = ("listen", "metrics")
        chosen = ports.choose(wanted, directory.ports())
        directory.write_ports(chosen)
        leaders = leaders_for(cluster, len(usable_cores()), options.settings.get("leaders"))
        self._access = access_of(
            cluster.auth, cluster.cluster_id, directory.path, options.key_file, options.credentials
        )
        self._members = compose(
            cluster,
            directory.path,
            chosen,
            options.routers,
            self._port,
            leaders,
            self._access,
            regions,
            self._host,
        )

        # Apply the settings that all of them share.
        settings = {"faults": "on" if ipaddress.ip_address(self._host).is_loopback else "off", **options.settings}
        settings[SETTING] = "" if settings.get("kms_endpoint") else cluster.encryption_key_file
        self._encryption_key_file = settings[SETTING]
        if options.ephemeral:
            settings["ephemeral"] = "true"
        self._hides_keys = hides_keys(directory.path, settings)
        self._enforces_auth = settings.get("auth", self._access.auth) == "enforce"
        has_auth = privacy.effective(settings, "auth", self._access.auth) != "off"
        settings |= privacy.tokens(directory.path, settings, has_auth=has_auth, has_regions=regions is not None)
        self._console: ConsoleListener | None = None
        if options.console:
            host = self._host if options.container else ports.HOST  # published ports do not reach loopback
            port = options.port and self._port  # 0 if the user asked for any free port
            self._console = ConsoleListener(options.console_port, port, enforces=self._enforces_auth, host=host)
            settings.setdefault("console_url", self._console.url)
        self._members = [with_settings(member, settings) for member in self._members]
        self._certificates = directory.path / CERTIFICATES_FOLDER if cluster.tls else None
        if self._certificates is not None:
            make_certificates(self._certificates, cluster.cluster_id, options.host)
            self._members = [with_certificates(member, self._certificates) for member in self._members]
        # `_secrets` has environment variables by role, which stay out of the settings files.
        self._secrets: dict[str, dict[str, str]] = {}
        self._dax_endpoint = ""
        if options.dax_port is not None:
            self._add_cache(cluster, chosen["cache"], settings)

        # The run file lists the processes and their ids, for commands such as `trizone status`.
        self._run = RunFile(self.endpoint, os.getpid(), [member.record for member in self._members])
        self._seed = options.seed if seed.is_due(options.seed, directory.path) else None
        if self._seed is None:
            seed.note_serving(directory.path)
        # Tools take an open port for a server that can create tables and has its data. So the gate keeps the routers
        # off the endpoint until a new container's cluster is ready, and the stack and the seed are loaded.
        is_new = options.container and not os.path.exists(directory.path / "nodes")
        self._gate = seed.EndpointGate() if self._seed or options.stack or is_new else None
        self._preparation_error = ""  # why the stack or the seed could not be loaded
        self._was_interrupted = (directory.path / "run.json").exists()
        self._prepare_folders(cluster, is_private=has_auth)
        self._children = {member.name: self._child(member) for member in self._members}
        if self._console is not None:
            self._children["console"] = self._console_child(self._console)
        self._removed: set[str] = set()  # the nodes that stay stopped because they were removed from the cluster
        self._stop_requested_at = 0.0
        self._is_run_file_stale = False
        self._stop = asyncio.Event()
        self.is_ready = asyncio.Event()

    @property
    def endpoint(self) -> str:
        """The URL to which clients connect."""
        host = ports.HOST if self._host == ports.ALL_ADDRESSES else self._options.host
        return f"http{'s' if self._certificates else ''}://{host}:{self._port}"

    @property
    def started(self) -> Started:
        """What the greeting says about this cluster."""
        nodes = sum(process.role == "storagenode" for process in self._run.processes)
        console = self._console.link if self._console else ""
        return Started(
            self.region,
            self.endpoint,
            self._directory.path,
            nodes,
            self._enforces_auth,
            self._certificates,
            console,
            self._encryption_key_file,
            self._dax_endpoint,
            self._hides_keys,
        )

    def _prepare_folders(self, cluster: ClusterFile, *, is_private: bool) -> None:
        """Close the folders to other accounts if they are to be private, and repair what a copy has done to them."""
        path = self._directory.path
        admins = [path / name for name in auto_admin_names(cluster.auto_admins)]
        if is_private:
            # The host's users exchange files with a container through the archive's buckets.
            archive = [] if self._options.container else [path / "archive"]
            folders = [self._directory.config, self._directory.logs, path / "nodes", *admins, *archive]
            for folder in privacy.close_folders(folders):
                self._report(f"{folder} stays open to other accounts, since this user cannot change its mode.")
        with contextlib.suppress(OSError):  # each node reports its own disk
            if revived := revive([path / "nodes" / name for name in node_names(cluster)], admins):
                self._report(f"Checking {', '.join(revived)} again, which an older release has disabled.")

    def _add_cache(self, cluster: ClusterFile, own_ports: dict[str, int], settings: dict[str, str]) -> None:
        """Add the cache for DAX clients to the members."""
        from trizone.operator_tools.launcher.cache import cache_credentials, cache_member

        port = self._options.dax_port or own_ports["listen"]
        member = cache_member(cluster, self._host, port, own_ports["metrics"], self.endpoint, self._certificates)
        self._members.append(with_settings(member, settings))
        self._dax_endpoint = f"dax{'s' if self._certificates else ''}://{member.record.address}"
        self._secrets = cache_credentials(settings)

    def _report(self, line: str) -> None:
        """Report an event on the terminal and in launcher.log, which is all that a detached launcher has."""
        say(line)
        self._write_log("warning", line)

    def _write_log(self, level: str, line: str) -> None:
        if self._directory.is_lost():  # the path may lead to another cluster's log
            return
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        with contextlib.suppress(OSError), self._log.open("a", encoding="utf-8", errors="replace") as file:
            file.write(f"{now} {level:7} launcher {line}\n")

    def _child(self, member: ProcessSpec) -> Child:
        """Write a member's settings file, and return its supervisor. The process inherits the directory's lock."""
        settings = write_settings(self._directory, member)
        inherit = [self._directory.lock_descriptor]
        environment = {"PYTHONPATH": import_path(), f"{PREFIX}LAUNCH_ID": self._launch_id}
        environment |= self._secrets.get(member.record.role, {})
        if self._options.container:
            environment[START_VARIABLE] = os.environ.get(START_VARIABLE, PLAIN)
        if self._gate and member.record.role == "router":
            inherit.append(self._gate.descriptor)
            environment[GATE_VARIABLE] = str(self._gate.descriptor)
        data = getattr(member.settings, "data", "")
        command = Command(
            member.name,
            [sys.executable, "-P", "-m", "trizone", member.record.role, "--config", str(settings)],
            self._directory.logs / f"{member.name}.log",
            inherit=tuple(inherit),
            environment=environment,
            spare=member.record.role == "storagenode",
            times_set_aside=lambda: times_set_aside(LocalDisk(), data) if data else 0,
        )
        return Child(command, self._report, lambda: self._on_child_changed(member))

    def _client_environment(self) -> dict[str, str]:
        """Return the variables for a child that is a client of the cluster, such as the console."""
        environment = {"PYTHONPATH": import_path()}
        if self._certificates is not None:
            environment["AWS_CA_BUNDLE"] = str(self._certificates / "ca.pem")
        return environment

    def _console_child(self, console: ConsoleListener) -> Child:
        command = console.command(self.endpoint, self.region, self._directory.logs, self._client_environment())
        return Child(command, self._report, lambda: None)

    def _is_unfit(self, name: str) -> bool:
        """Return whether the start need not wait for this process, because it was removed or cannot use its data."""
        return name in self._removed or bool(self._children[name].unfit)

    def _too_many_unfit(self) -> bool:
        """Return whether more than half of the storage nodes have unusable data, so that the cluster cannot serve."""
        spare = [child for child in self._children.values() if child.command.spare]
        return 2 * sum(bool(child.unfit) for child in spare) > len(spare)

    def _on_child_changed(self, member: ProcessSpec) -> None:
        """Record a child's process id in the run file, and give up the start if too many nodes are unfit."""
        if not self.is_ready.is_set() and self._too_many_unfit():
            self._stop.set()
        member.record.pid = self._children[member.name].pid
        if self._directory.is_lost():  # the path may lead to another cluster's run file
            return
        try:
            self._directory.write_run(self._run)
            self._is_run_file_stale = False
        except OSError as error:  # a full disk must not end the supervision
            if not self._is_run_file_stale:
                say(f"{self._directory} cannot be written to: {error.strerror}. What `trizone status` says is old.")
            self._is_run_file_stale = True

    async def run(self, on_ready: Callable[[], None] = lambda: None) -> int:
        """Serve until a signal arrives, greet the user once ready, and return the exit code. Raises CommandError."""
        on_signals(self.on_signal)
        greeter = asyncio.create_task(self._greet(on_ready))
        try:
            return await self.serve()
        finally:
            greeter.cancel()

    async def _greet(self, on_ready: Callable[[], None]) -> None:
        await self.is_ready.wait()
        announce_ready(greeting(self.started, self._options), on_ready)

    async def serve(self) -> int:
        """Start all children, supervise them until the run ends, and stop them. The caller handles signals.

        Return 0, or raise CommandError if a child could not use its settings, too many nodes are unfit, the stack or
        the seed failed, or the data directory is gone.
        """
        logs = [LogTail(child.command.name, child.command.log, say) for child in self._children.values()]
        logs.append(LogTail("launcher", self._log, lambda _: None))  # only to rotate it; nothing is echoed
        tails = Tasks().restarting("log_tail", lambda: follow(logs))
        self._write_log("info", f"starting at {self.endpoint}")
        tasks = [asyncio.create_task(self._supervise(child)) for child in self._children.values()]
        nodes = {name: child for name, child in self._children.items() if child.command.spare}
        node_faults = serve_node_faults(self._members[0].settings.cluster_id, nodes)
        folder_watch = Tasks().restarting("folder_watch", self._stop_when_folder_is_lost)
        async with announced(self._host, self._port, self._directory.path, is_region=self._is_region):
            try:
                async with node_faults:
                    await self._start_up()
                    await self._stop.wait()
            finally:
                folder_watch.cancel()
                await self._shut_down()
                await asyncio.gather(*tasks)
                tails.cancel()
                if not self._directory.is_lost():
                    self._directory.clear_run()
                self._write_log("info", "stopped")
        self._raise_failure()
        return 0

    async def _stop_when_folder_is_lost(self) -> None:
        await wait_until_lost(self._directory)
        self._has_lost_folder = True
        self._stop.set()
        await asyncio.Event().wait()  # until `serve` cancels it

    def _raise_failure(self) -> None:
        """Raise CommandError if the run has ended without being asked to."""
        if self._has_lost_folder:
            raise CommandError(f"The data directory {self._directory} was deleted or moved, so Trizone stopped.", 1)
        failures = [f"{name}: {child.failure}" for name, child in self._children.items() if child.failure]
        if self._too_many_unfit():
            if self._was_interrupted:
                failures.append(_advice_for_a_copy(self._directory.path))
            failures += [f"{name}: {child.unfit}" for name, child in self._children.items() if child.unfit]
        if failures:
            raise CommandError(failures[0])
        if self._preparation_error:
            raise CommandError(f"{self._preparation_error}, so Trizone stopped; the next start tries again.", 1)

    def end(self) -> None:
        """Begin a graceful shutdown."""
        self._stop.set()

    def on_signal(self) -> None:
        """Shut down gracefully, or immediately on a repeated signal."""
        now = time.monotonic()
        if not self._stop.is_set():
            self._stop.set()
            self._stop_requested_at = now
        elif now - self._stop_requested_at > DUPLICATE_SIGNAL_S:
            for child in self._children.values():
                child.kill()

    async def _supervise(self, child: Child) -> None:
        """Supervise a child. Unusable settings end the whole run, because the user has to fix them."""
        try:
            await child.run()
        except Exception:
            self._stop.set()
            raise
        if child.failure:
            self._stop.set()

    async def _start_up(self) -> None:
        """Wait for the processes, load the stack and the seed, and set `is_ready`, unless the run is stopped before."""
        waiting = list(self._run.processes)  # `wait_until_ready` removes each process that becomes ready
        ready = asyncio.create_task(self._wait_until_ready(waiting))
        stop = asyncio.create_task(self._stop.wait())
        removal_check = Tasks().restarting("removed_nodes", lambda: self._stop_removed_nodes(waiting))
        try:
            while not ready.done() and not stop.done():
                done, _ = await asyncio.wait((ready, stop), timeout=SLOW_START_S, return_when=asyncio.FIRST_COMPLETED)
                if not done and waiting:
                    names = ", ".join(process.name for process in waiting)
                    self._report(f"Still waiting for {names}; their logs are in {self._directory.logs}.")
        finally:
            stop.cancel()
            ready.cancel()
            removal_check.cancel()
        if not self._stop.is_set():
            self._remember_settings()
        if self._gate and not self._stop.is_set():
            steps = [asyncio.create_task(self._prepare_and_open(self._gate)), asyncio.create_task(self._stop.wait())]
            done, pending = await asyncio.wait(steps, return_when=asyncio.FIRST_COMPLETED)
            for step in pending:
                step.cancel()
            await asyncio.gather(*done)
        if not self._stop.is_set():
            self.is_ready.set()

    def _remember_settings(self) -> None:
        """Save this start's settings, now that every process has accepted them."""
        try:
            remembered.keep_current(self._options, self._root, self._directory)
        except OSError as error:
            self._report(f"The settings cannot be saved ({error.strerror}), so repeat them at the next start.")

    async def _wait_until_ready(self, waiting: list[ProcessRecord]) -> None:
        await wait_until_ready(tuple(waiting), waiting, self._is_unfit)
        if self._was_interrupted:  # it may be the copy of a running cluster, whose nodes are about to stop
            await wait_for_roll_call(self._run.processes, self._is_unfit)

    async def _prepare_and_open(self, gate: seed.EndpointGate) -> None:
        """Deploy the stack and load the seed through a router's own address, then open the endpoint to clients.

        A failure stops the run.
        """
        router = next(process for process in self._run.processes if process.role == "router")
        router_url = f"http{'s' if router.https else ''}://{router.address}"
        options = self._options
        variables = self._client_environment() | {"AWS_REGION": self.region}
        if options.stack and not await seed.deploy(options.stack, self._directory.path, router_url, variables):
            self._preparation_error = f"The template {options.stack[0]} was not deployed"
        elif self._seed and not await seed.load(
            self._seed, self._directory.path, router_url, variables, append=options.append, stack=options.stack
        ):
            self._preparation_error = f"The seed {self._seed} was not loaded"
        if self._preparation_error:
            self._stop.set()
            return
        gate.open()
        await wait_until_served(self.endpoint)

    async def _stop_removed_nodes(self, waiting: list[ProcessRecord]) -> None:
        """Stop the nodes that were removed from the cluster, so that the start does not wait for them.

        Auto-admin never counts them as live. This runs until the start cancels it.
        """
        while True:
            # Look only if the start is still waiting a whole interval after the routers became ready.
            routers_serve = all(process.role != "router" for process in waiting)
            await asyncio.sleep(REMOVED_CHECK_INTERVAL_S)
            if not routers_serve:
                continue
            # Imported late because it loads gRPC, which an ordinary start does without.
            from trizone.operator_tools.launcher.removed_nodes import removed_nodes

            for node in await removed_nodes(self._members):
                if node.name not in self._removed:
                    self._run.processes = [each for each in self._run.processes if each.name != node.name]
                    await self._children[node.name].stop(GRACE_S["storagenode"])
                    self._removed.add(node.name)
                    self._report(
                        f"{node.name} was removed from the cluster and stays stopped. "
                        f"If you delete {node.data}, it joins as a new node at the next start."
                    )

    async def _shut_down(self) -> None:
        """Stop routers first, to end the requests; then nodes, which hand over and flush; then auto-admin."""
        if self._directory.is_lost():  # they would flush into whatever has the folder's path now
            for child in self._children.values():
                child.kill()
        if self._console is not None:
            await self._children["console"].stop(GRACE_S["router"])
        for role, grace_s in GRACE_S.items():
            names = [member.name for member in self._members if member.record.role == role]
            await asyncio.gather(*(self._children[name].stop(grace_s) for name in names))


def _advice_for_a_copy(data: Path) -> str:
    """Say what to do if most nodes have stopped, and the directory may be the copy of a running cluster."""
    recover = command_line("node", "recover", "NODE", "--accept-loss", "--unsafe", "--data", data)
    return (
        "Most storage nodes have stopped, for the reasons above. If this directory was copied while its cluster ran, "
        "their logs are of different moments, and no disk is at fault: do not empty their folders. Stop the original "
        "and copy it again, since large stores do not survive a copy under writes. Without those, you can instead "
        f"give up the last writes for each stopped NODE: {recover}"
    )
