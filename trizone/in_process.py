"""`trizone.Cluster`: a whole cluster inside one process, for users' tests.

It runs the real service classes over in-memory transports, on an event loop in a separate thread. It therefore serves
both blocking and asynchronous tests, and a test that blocks its own loop does not stall the cluster.
"""

import asyncio
import contextlib
import os
import threading
from collections.abc import Awaitable, Callable, Mapping, Sequence
from concurrent.futures import Future
from functools import cached_property
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, Self

import uvloop

from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.configuration import ADVISE_VARIABLE
from trizone.cluster.ids import zones_of
from trizone.cluster.net.memory_transport import MemoryNetwork
from trizone.cluster.runtime.clock import AdvancingClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import (
    LOG_SEGMENT_BYTES_MIN,
    AutoAdminSettings,
    RouterSettings,
    SettingsError,
    StorageNodeSettings,
    check_settings,
)
from trizone.cluster.system.processes import raise_small_file_limit
from trizone.cluster.system.sockets import hold_port
from trizone.errors import CommandError, RefusedError
from trizone.faults import Faults
from trizone.migration.retired_settings import without_retired
from trizone.stacks import DeployedStack
from trizone.testing.embedded.advancing import advance_clock
from trizone.testing.embedded.observable_settings import (
    ADMIN_SETTINGS,
    DAX_SETTINGS,
    NODE_SETTINGS,
    ROUTER_SETTINGS,
    checked_among,
)
from trizone.testing.embedded.services import Services
from trizone.testing.redirect import own_clusters
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.progress import print_progress_to_stderr

if TYPE_CHECKING:
    from trizone.cache.service import CacheService
    from trizone.data_tools.loading.seeding import SeedFiles
    from trizone.dax import Dax
    from trizone.router.embedding import RouterTriggers
    from trizone.triggers import Triggers

__all__ = ["Cluster"]

START_TIMEOUT_S = 10.0
STOP_TIMEOUT_S = 10.0
EXCHANGE_INTERVAL_S = 0.1
"""Shorter than a real replicator's interval, so that a test gets its global table sooner."""
_NOT_RUNNING = "the cluster is not running; use it as a context manager"


class Cluster:
    """A temporary cluster of three storage nodes, one or three auto-admins and a router.

        with Cluster() as cluster:
            client = boto3.client("dynamodb", endpoint_url=cluster.endpoint, ...)

    It is also an asynchronous context manager. Methods that need the running cluster raise RuntimeError otherwise.

    Args:
        region: The region of `endpoint`, in which the methods act unless they take another.
        auto_admins: The number of members of the control plane: 1 or 3.
        credentials: An access key and its secret, with which requests must be signed. Without them, signatures are not
            checked.
        settings: Those settings of docs/running/configuration.md that a client can observe: `ROUTER_SETTINGS`,
            `NODE_SETTINGS`, `ADMIN_SETTINGS` and, with `dax`, `DAX_SETTINGS`.
        other_regions: Each is a further such cluster, for global tables. `endpoint` also serves the requests that are
            signed for them. See docs/using/one-endpoint.md.
        seed: A folder with the tables that the cluster has after `start` and `reset`.
        encrypt: True encrypts all tables with a temporary key. A path names a file from `trizone key create`.
        dax: Whether to start a cache for DAX clients in `region`.
        strict: Has no effect. A cluster always refuses what DynamoDB refuses.
        lazy_partitions: Whether a small partition gets its followers only when a fault or an operator needs them, which
            makes tables and resets cheaper. With False, every write is replicated, as in a cluster of processes.

    Raises:
        ValueError: An argument or setting is invalid. `start` raises it for a bad seed.
    """

    def __init__(
        self,
        region: str = "us-east-1",
        auto_admins: int = 1,
        credentials: tuple[str, str] | None = None,
        *,
        settings: Mapping[str, Any] | None = None,
        other_regions: Sequence[str] = (),
        seed: str | os.PathLike[str] | None = None,
        encrypt: bool | str | os.PathLike[str] = False,
        dax: bool = False,
        strict: bool = True,  # noqa: ARG002 - programs written for 0.7.0 pass it
        lazy_partitions: bool = True,
    ) -> None:
        self.regions = (region, *other_regions)
        if isinstance(other_regions, str) or len(set(self.regions)) < len(self.regions):
            raise ValueError(f"other_regions is a list of different regions, without {region}")
        if auto_admins not in (1, 3):
            raise ValueError("auto-admin has one member or three")
        settings = without_retired(settings or {})
        known = dict.fromkeys(ROUTER_SETTINGS + NODE_SETTINGS + ADMIN_SETTINGS + DAX_SETTINGS)
        if unknown := settings.keys() - known:
            raise ValueError(f"{min(unknown)!r} cannot be set; the settings are {', '.join(known)}")
        self._router_settings = checked_among(settings, ROUTER_SETTINGS, RouterSettings)
        self._admin_settings = checked_among(settings, ADMIN_SETTINGS, AutoAdminSettings)
        self._node_settings = checked_among(settings, NODE_SETTINGS, StorageNodeSettings)
        self._dax_settings = checked_among(settings, DAX_SETTINGS, CacheSettings)
        if self._dax_settings and not dax:
            raise ValueError(f"the setting {min(self._dax_settings)} needs dax=True")
        self._has_dax = dax
        self._lazy_partitions = lazy_partitions
        self._cache: CacheService | None = None
        if encrypt and encrypt is not True:
            self._router_settings["encryption_key_file"] = os.path.abspath(encrypt)
        key_file = self._router_settings.get("encryption_key_file")
        self._needs_key = bool(encrypt) and not (key_file or self._router_settings.get("kms_endpoint"))
        try:
            check_settings(RouterSettings(cluster_id="any", **self._router_settings))
            if key_file:
                from trizone.cluster.encryption.key_file import read_keys

                read_keys(Path(key_file))
        except SettingsError as error:
            raise ValueError(str(error).rstrip(".")) from None
        self.region = region
        self._seed = None if seed is None else Path(seed).absolute()
        self._auto_admins = auto_admins
        self._credentials = credentials
        self._endpoint: str | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._stop: asyncio.Event | None = None
        self._thread: threading.Thread | None = None
        self._started: Future[str] = Future()
        self._addresses: dict[str, str] = {}
        self._regions_token = SystemRandom().bytes(16).hex()
        self._command_lock = asyncio.Lock()
        self._stack = contextlib.AsyncExitStack()
        self._reporting = contextlib.ExitStack()
        self._clock = AdvancingClock()
        self._all_services: list[Services] = []
        self._services: Services

    @property
    def endpoint(self) -> str:
        """http://127.0.0.1:PORT, while the cluster runs. Raises RuntimeError otherwise."""
        if self._endpoint is None:
            raise RuntimeError(_NOT_RUNNING)
        return self._endpoint

    def endpoint_in(self, region: str) -> str:
        """Return the endpoint of one of `regions`. Raises ValueError for another name."""
        if region not in self.regions:
            raise ValueError(f"there is no region {region!r}; the regions are {', '.join(self.regions)}")
        if self._endpoint is None:
            raise RuntimeError(_NOT_RUNNING)
        return f"http://{self._addresses[region]}"

    @property
    def faults(self) -> Faults:
        """The object that injects faults into `region`. See docs/using/faults.md."""
        return self.faults_in(self.region)

    def faults_in(self, region: str) -> Faults:
        """Return the object that injects faults into one of `regions`. Raises ValueError for another name."""
        return Faults(self.endpoint_in(region), self._credentials or ("any", "any"), region)

    @cached_property
    def triggers(self) -> Triggers:
        """The object that calls your functions with the changes of tables. See docs/using/fixtures.md."""
        from trizone.triggers import Triggers

        return Triggers(self._router_client, self._with_triggers)

    @cached_property
    def dax(self) -> Dax:
        """The cache for DAX clients. Raises RuntimeError without `dax=True`. See docs/using/dax.md."""
        if not self._has_dax:
            raise RuntimeError("the cluster has no cache; make it with dax=True")
        from trizone.dax import Dax

        return Dax(lambda use: self._on_loop(lambda: self._cache and use(self._cache)))

    def client(self, service: str = "dynamodb", *, region: str | None = None, config: Any = None) -> Any:
        """Return a boto3 client for `service`, in `region` or the cluster's first, with botocore's `config`.

        It needs boto3, which Trizone itself does not install. Raises ValueError for a region that is not in `regions`.
        """
        import boto3

        return boto3.client(service, config=config, **self._connection(region or self.region))

    def resource(self, *, region: str | None = None, config: Any = None) -> Any:
        """Return a boto3 resource, for boto3's tables. It takes the same options as `client`, and needs boto3 too."""
        import boto3

        return boto3.resource("dynamodb", config=config, **self._connection(region or self.region))

    @property
    def nodes(self) -> list[str]:
        """The names of the storage nodes, running or not: us-east-1a-1 and so on."""
        return [f"{zone}-1" for zone in zones_of(self.region)]

    def kill(self, node: str) -> None:
        """Stop one of `nodes` as a crash would. Its data stays. Raises ValueError for another name."""
        self.faults.kill(node)

    def freeze(self, node: str) -> None:
        """Suspend one of `nodes` until `faults.clear()` or `restart`. Raises ValueError for another name."""
        self.faults.freeze(node)

    def restart(self, node: str) -> None:
        """Start one of `nodes` on its data, after killing it if it runs. Raises ValueError for another name."""
        self.faults.restart(node)

    def split(self, table: str, at: object = None, *, partition: int = 0) -> tuple[int, int]:
        """Split the largest partition of TABLE or TABLE/INDEX in half, and return the ids of its children.

        `at` names the cut: a partition key's value, a tuple with the sort key's, or a Key. `partition` chooses by id.
        Raises ValueError for a wrong request, and RuntimeError if the split fails.
        """
        return self._command(lambda: self._services.split(table, at, partition=partition))

    def set_throttling(self, table: str, switch: Literal["on", "off", "default"]) -> None:
        """Turn a table's throughput limits on or off in `region`, as `trizone table throttle` does.

        "default" follows the setting `throttling`. Raises ValueError for an unknown table or switch.
        """
        if switch not in ("on", "off", "default"):
            raise ValueError(f'the switch is "on", "off" or "default", not {switch!r}')
        self._command(lambda: self._services.set_throttling(table, switch))

    def deploy(
        self,
        template: str | os.PathLike[str],
        name: str | None = None,
        parameters: Mapping[str, object] | None = None,
        *,
        stage: str | None = None,
        cdk_stack: str | None = None,
        delete_items: bool = False,
        adopt_tables: bool = False,
        sam_env: str | None = None,
        seed: bool = False,
        append: bool = False,
    ) -> DeployedStack:
        """Create or update a stack in `region`, as `trizone stack deploy` does.

        Args:
            template: A CloudFormation, SAM or Serverless template, or a CDK output folder.
            name: The stack's name. By default it follows from the template.
            parameters: The values of the template's parameters.
            stage: The stage of a Serverless project.
            cdk_stack: Which stack of a CDK output folder to deploy.
            delete_items: Whether a table that has items may be deleted or replaced.
            adopt_tables: Whether existing tables with the template's names become the stack's.
            sam_env: The environment of samconfig.toml whose stack name, parameters and tags apply.
            seed: Whether to load the seeds that serverless.yml names for the plugin serverless-dynamodb.
            append: Whether the seeds may be written to tables that have items, replacing equal keys.

        Raises:
            ValueError: The deployment failed, would delete items without `delete_items`, or would replace another
                project's stack without its `name`.
            TypeError: `parameters` is not a mapping of texts, numbers and booleans.
        """
        from trizone.formats.templates.parameters import as_text
        from trizone.toolkit.client.stacks import StackClient, StackSource

        if not isinstance(parameters := parameters or {}, Mapping) or None in parameters.values():
            raise TypeError("parameters is a dictionary of texts, numbers or booleans")
        texts = {key: as_text(value) for key, value in parameters.items()}
        source = StackSource(Path(template), name, texts, stage, cdk_stack, adopt_tables, sam_env, seed)
        with contextlib.closing(self._router_client()) as router:
            client = StackClient(router)
            try:
                with client.planned(source) as plan:
                    stack = client.apply(plan, delete_items=delete_items)
            except RefusedError as error:
                raise ValueError(str(error)) from None
        self._load_seed(plan.seeds or None, append=append)
        return stack

    def advance_clock(self, seconds: float) -> float:
        """Move the time of all regions forward until `reset`, and return it in seconds since the epoch.

        Items, stream records and tokens have expired when it returns. Raises ValueError for a wrong number, and
        TimeoutError while a partition has no leader or no two zones agree on the time.
        """
        self._command(lambda: advance_clock(self._clock, self._all_services, seconds))
        return self._clock.wall()

    def reset(self) -> None:
        """Return to the state after `start`: no tables but the seed's, and no tokens, faults, triggers or stacks.

        The endpoint stays the same, so clients remain valid.
        """
        self._reporting.close()
        self._command(self._replace_services)
        self._load_seed(self._seed)
        if self._has_dax:
            self.dax.flush()
        self._report_usage()

    def _report_usage(self) -> None:
        """Forward each request's usage to `trizone design advise`, if that command has started this process."""
        if address := os.environ.get(ADVISE_VARIABLE):
            from trizone.toolkit.client.usage_watch import forwarding

            self._reporting.enter_context(forwarding([self._router_client(each) for each in self.regions], address))

    def _load_seed(self, seed: Path | SeedFiles | None, *, append: bool = False) -> None:
        if seed is None:
            return
        from trizone.data_tools.loading.seeding import load_seed

        with contextlib.closing(self._router_client()) as client:
            try:
                load_seed(client, seed, print_progress_to_stderr, append=append)
            except CommandError as error:
                raise ValueError(str(error)) from None

    def _router_client(self, region: str = "") -> RouterClient:
        (key, secret), region = self._credentials or ("any", "any"), region or self.region
        variables = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": region}
        return RouterClient(parse_endpoint(self.endpoint_in(region)), variables | {"AWS_SESSION_TOKEN": ""})

    def _with_triggers[Result](self, use: Callable[[RouterTriggers], Result]) -> Result:
        return self._on_loop(lambda: use(self._services.router.triggers))

    def _on_loop[Result](self, function: Callable[[], Result]) -> Result:
        """Call `function` on the cluster's thread, which owns the services' state, and return its result."""

        async def work() -> Result:
            return function()

        return self._command(work)

    def _connection(self, region: str) -> dict[str, str]:
        access_key, secret = self._credentials or ("any", "any")
        return {
            "endpoint_url": self.endpoint_in(region),
            "region_name": region,
            "aws_access_key_id": access_key,
            "aws_secret_access_key": secret,
        }

    def start(self) -> None:
        """Start the cluster without a `with` block. Raises any startup error."""
        if self._thread is not None:
            raise RuntimeError("the cluster was started before; make a new one")
        raise_small_file_limit()
        self._thread = threading.Thread(target=self._main, name="trizone", daemon=True)
        self._thread.start()
        self._endpoint = self._started.result(START_TIMEOUT_S * len(self.regions))
        try:
            self._load_seed(self._seed)
            self._report_usage()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Stop the cluster and remove its data."""
        self._reporting.close()
        self._endpoint = None
        if self._loop is not None and self._stop is not None:
            with contextlib.suppress(RuntimeError):  # the loop has ended by itself
                self._loop.call_soon_threadsafe(self._stop.set)
        if self._thread is not None:
            self._thread.join(STOP_TIMEOUT_S)

    def __enter__(self) -> Self:
        """Start the cluster."""
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop the cluster and remove its data."""
        self.close()

    async def __aenter__(self) -> Self:
        """Start the cluster without blocking the caller's event loop."""
        await asyncio.to_thread(self.start)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop the cluster without blocking the caller's event loop."""
        await asyncio.to_thread(self.close)

    def _command[Result](self, work: Callable[[], Awaitable[Result]]) -> Result:
        """Run `work` on the cluster's loop, after earlier commands, and wait for it."""
        if self._endpoint is None or self._loop is None:
            raise RuntimeError(_NOT_RUNNING)

        async def in_turn() -> Result:
            async with self._command_lock:
                return await work()

        return asyncio.run_coroutine_threadsafe(in_turn(), self._loop).result()

    def _main(self) -> None:
        """Run the cluster on this thread's loop, from its start to its end."""
        try:
            # Bound but not listening: it keeps the port for the router while `reset` replaces that.
            with contextlib.ExitStack() as sockets:
                for region in self.regions:
                    reserved = sockets.enter_context(hold_port("127.0.0.1", 0, shared=False))
                    self._addresses[region] = f"127.0.0.1:{reserved.getsockname()[1]}"
                    own_clusters.PORTS.add(reserved.getsockname()[1])
                uvloop.run(self._serve())
        except BaseException as error:  # passed to the thread that waits for the start
            if not self._started.done():
                self._started.set_exception(error)
            else:
                raise

    async def _serve(self) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        try:
            await self._replace_services()
            if self._has_dax:
                from trizone.cache.embedded import embedded_cache

                router = self._addresses[self.region]
                self._cache = embedded_cache(self.region, router, self._credentials, self._dax_settings)
                await self._cache.start()
            self._started.set_result(f"http://{self._addresses[self.region]}")
            await self._stop.wait()
        finally:
            async with self._command_lock:
                if self._cache is not None:
                    await self._cache.stop()
                await self._stack.aclose()

    async def _replace_services(self) -> None:
        """Start the services of every region without data. Running ones are cleared if possible, or else stopped."""
        is_plain = self._all_services and not self._clock.offset and "triggers" not in vars(self)
        if is_plain and await self._services.clear():
            return
        await self._stack.aclose()
        if self._needs_key:
            from trizone.cluster.encryption.key_file import create_key_file

            key_file = self._stack.enter_context(temporary_folder()) / "encryption-keys"
            create_key_file(key_file, SystemRandom())
            self._router_settings["encryption_key_file"] = str(key_file)
        network, self._clock.offset = MemoryNetwork(), 0.0
        self._all_services = [await self._start_region(region, network) for region in self.regions]
        self._services = self._all_services[0]

    def _forwarding_settings(self, region: str) -> dict[str, Any]:
        """Return the settings of a region's router with which the first region's endpoint serves all regions."""
        return {
            "forward_regions": "except-us-east-1" if region == self.region else "refuse",
            "region_endpoints": tuple(f"{name}=http://{address}" for name, address in self._addresses.items()),
            "regions_token": self._regions_token,
        }

    async def _start_region(self, region: str, network: MemoryNetwork) -> Services:
        peers = tuple(f"{other}=replicator.{other}:7000" for other in self.regions if other != region)
        replicator = {"listen": f"replicator.{region}:7000", "peers": peers, "exchange_interval": EXCHANGE_INTERVAL_S}
        replicators = (replicator["listen"],) if peers else ()
        services = Services(
            region,
            self._stack.enter_context(temporary_folder()),
            network,
            replicator if peers else None,
            auto_admins=self._auto_admins,
            credentials=self._credentials,
            router_settings={
                **(self._forwarding_settings(region) if peers else {}),
                **self._router_settings,
                "own_listen": self._addresses[region],
                "replicators": replicators,
            },
            clock=self._clock,
            lazy_partitions=self._lazy_partitions,
            admin_settings=self._admin_settings,
            log_segment_bytes=LOG_SEGMENT_BYTES_MIN,  # allocating larger logs would take half of a start
            **self._node_settings,
        )
        return await self._stack.enter_async_context(services)
