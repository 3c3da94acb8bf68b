"""One region of `trizone up --regions` as processes of its own, which a test can kill and start again."""

import asyncio
import os
import signal
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any

from tests.chaos.harness.http_client import HttpClient
from tests.support.launching import Up, pids_of


@dataclass
class RealRegion:
    """`names` has all regions. `port` is 0 while it is down."""

    name: str
    data: Path
    names: tuple[str, ...]
    options: tuple[str, ...] = ()
    up: Up | None = None
    port: int = 0

    async def start(self) -> None:
        """Start it and wait until it serves."""
        options = ("--regions", ",".join(self.names), "--only", self.name, "--port", "0", "--data", str(self.data))
        self.up = Up(*options, *self.options)
        endpoint = await asyncio.to_thread(self.up.endpoint)
        self.port = int(endpoint.rpartition(":")[2])

    async def kill(self) -> None:
        """SIGKILL, to all of its processes."""
        assert self.up is not None
        pids = await asyncio.to_thread(pids_of, self.data / self.name)
        self.port = 0
        self.up.process.kill()
        for pid in pids.values():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        await asyncio.to_thread(self.up.process.wait)

    async def signal_replicator(self, number: signal.Signals) -> int:
        """Send its replicator a signal; the process's id."""
        pids = await asyncio.to_thread(pids_of, self.data / self.name)
        pid = next(pid for name, pid in sorted(pids.items()) if "replicator" in name)
        os.kill(pid, number)
        return pid

    def client(self, name: str, seed: int) -> HttpClient:
        """A client of this region as it serves now."""
        return HttpClient("127.0.0.1", self.port, name, Random(seed))

    async def call(self, operation: str, body: dict[str, Any]) -> dict[str, Any]:
        """One request outside of the load."""
        client = self.client("operator", time.monotonic_ns())
        try:
            return await client.call(operation, body)
        finally:
            await client.close()
