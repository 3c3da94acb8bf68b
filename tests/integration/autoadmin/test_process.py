"""Auto-admin as a process of its own."""

import asyncio
import signal
import socket
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.support.samples.autoadmin import CLUSTER, nodes
from tests.support.waiting import eventually_async
from trizone.cluster.catalog.convert import node_to_wire
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Stream, TransportError
from trizone.cluster.settings import AutoAdminSettings, format_settings
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2

pytestmark = pytest.mark.extended

READY_SECONDS = 20.0


def _free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


@dataclass
class Process:
    """Starts auto-admin on one folder and pair of ports, as often as asked."""

    folder: Path
    settings: AutoAdminSettings
    started: list[asyncio.subprocess.Process] = field(default_factory=list)

    async def start(self) -> asyncio.subprocess.Process:
        config = self.folder / "auto-admin.toml"
        config.write_bytes(format_settings(self.settings))
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "trizone.autoadmin", "--config", str(config), stderr=asyncio.subprocess.PIPE
        )
        self.started.append(process)
        return process

    async def ready(self) -> None:
        """Return once GET /readyz is answered with 200."""

        async def is_ready() -> bool:
            return (await self.get("/readyz")).startswith(b"HTTP/1.1 200 ")

        await eventually_async(is_ready, timeout=READY_SECONDS)

    async def get(self, path: str) -> bytes:
        host, _, port = self.settings.metrics_listen.rpartition(":")
        try:
            reader, writer = await asyncio.open_connection(host, int(port))
        except ConnectionError:
            return b""
        writer.write(f"GET {path} HTTP/1.1\r\n\r\n".encode())
        answer = await reader.read()
        writer.close()
        return answer


@pytest.fixture
async def process(tmp_path: Path) -> AsyncIterator[Process]:
    settings = AutoAdminSettings(
        cluster_id=CLUSTER,
        archive="none",
        data=str(tmp_path / "data"),
        listen=_free_address(),
        metrics_listen=_free_address(),
    )
    made = Process(tmp_path, settings)
    yield made
    for started in made.started:
        if started.returncode is None:
            started.kill()
            await started.wait()


@pytest.fixture
async def transport() -> AsyncIterator[GrpcTransport]:
    made = GrpcTransport()
    yield made
    await made.close()


async def _registered(stream: Stream) -> common_pb2.CatalogUpdate:
    """Register the first of the sample nodes; the update that names it."""
    report = node_pb2.Report(supported_level=SUPPORTED_LEVEL, cluster_id=CLUSTER, node=node_to_wire(nodes()[0]))
    await stream.send(report.SerializeToString())
    while True:
        message = await stream.receive()
        assert message is not None
        update = common_pb2.CatalogUpdate.FromString(message)
        if update.nodes:
            return update


@pytest.mark.rotating
async def test_a_published_catalog_survives_sigkill(process: Process, transport: GrpcTransport) -> None:
    running = await process.start()
    await process.ready()
    stream = await transport.open_stream(process.settings.listen, "Node/Session")
    told = await _registered(stream)
    assert b"trizone_autoadmin_nodes_live 1.0\n" in await process.get("/metrics")

    running.send_signal(signal.SIGKILL)
    assert await stream.receive() is None
    await running.wait()
    await process.start()
    await process.ready()
    request = admin_pb2.StatusRequest(cluster_id=CLUSTER).SerializeToString()
    async with asyncio.timeout(READY_SECONDS):
        while True:
            try:
                answer = await transport.call(process.settings.listen, "Admin/Status", request, 5)
                break
            except TransportError:
                await asyncio.sleep(0.02)  # the pause before the next attempt to connect
    catalog = admin_pb2.StatusReply.FromString(answer).catalog
    assert (catalog.epoch, catalog.version) == (told.epoch, told.version)
    assert catalog.nodes == told.nodes


@pytest.mark.rotating
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
async def test_a_signal_ends_it_cleanly(process: Process, transport: GrpcTransport, number: signal.Signals) -> None:
    running = await process.start()
    await process.ready()
    stream = await transport.open_stream(process.settings.listen, "Node/Session")
    await _registered(stream)
    running.send_signal(number)
    async with asyncio.timeout(5):
        assert await stream.receive() is None
        assert await running.wait() == 0


@pytest.mark.rotating
async def test_a_data_directory_in_use_is_one_sentence_and_exit_code_2(process: Process) -> None:
    await process.start()
    await process.ready()
    _, errors = await (second := await process.start()).communicate()
    assert second.returncode == 2
    assert errors.decode() == f"The data directory {process.settings.data} is in use by another auto-admin.\n"


async def test_a_taken_port_is_one_sentence_and_exit_code_2(process: Process) -> None:
    with socket.create_server(("127.0.0.1", int(process.settings.listen.rpartition(":")[2]))):
        _, errors = await (running := await process.start()).communicate()
    assert running.returncode == 2
    assert errors.decode() == f"cannot listen on {process.settings.listen}: the port is in use.\n"


@pytest.mark.extended
async def test_only_a_new_cluster_needs_the_setting_archive(process: Process, tmp_path: Path) -> None:
    chosen = process.settings
    process.settings = replace(chosen, archive="")
    refused = await process.start()
    _, said = await refused.communicate()
    assert (refused.returncode, b"needs the setting archive" in said) == (2, True)
    assert not (tmp_path / "data").exists()

    for archive, problems in (("none", 0), ("", 1)):
        process.settings = replace(chosen, archive=archive)
        started = await process.start()
        await process.ready()
        assert f"\ntrizone_autoadmin_archive_problems {problems}.0\n".encode() in await process.get("/metrics")
        started.terminate()
        await started.communicate()
