"""Serves one test suite, which controls the server over a private socket: see `trizone.suites.child`."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import Final

import orjson

from trizone.client.router_client import RouterClient
from trizone.cluster.faults.model import REQUEST_KINDS
from trizone.dynamo.errors import ApiError
from trizone.local.aws_environment import region_in
from trizone.single_process.front import Front
from trizone.single_process.options import ServerOptions
from trizone.single_process.server import prepare_process
from trizone.suites.child import moto_account

NEVER_SECONDS: Final = 10**9
"""Suites freeze time in the past, so their items would expire at once."""
LINE_BYTES_MAX: Final = 16 << 20


async def serve_suite(
    port: socket.socket, control: socket.socket, load_seed: Callable[[str, RouterClient], None]
) -> None:
    """Serve until the suite closes `control`."""
    options = ServerOptions(
        region_in(os.environ), "regions", moto_account(), {"ttl_sweep_interval": str(NEVER_SECONDS)}
    )
    prepare_process(options)
    front = Front(options)
    commands = _SuiteCommands(front, load_seed)
    reader, writer = await asyncio.open_unix_connection(sock=control, limit=LINE_BYTES_MAX)
    async with front.serving(port):
        with closing(writer), suppress(ConnectionError):
            while line := await reader.readline():
                number, name, arguments = orjson.loads(line)
                try:
                    reply = number, await getattr(commands, name)(**arguments), ""
                except ApiError as error:
                    reply = number, None, error.message
                writer.write(orjson.dumps(reply) + b"\n")
    await front.close()


class _SuiteCommands:
    def __init__(self, front: Front, load_seed: Callable[[str, RouterClient], None]) -> None:
        self._front = front
        self._tenants = front.tenants
        self._load_seed = load_seed

    async def reset(self, seed: str, keep: list[tuple[str, str]], in_place: bool) -> None:
        """Delete all tables but those to `keep`, by region and name. Faults survive a reset `in_place`."""
        prepare, spared = partial(self._load_seed, seed) if seed else None, []
        for tenant in self._tenants:
            names = {name for region, name in keep if region == tenant.owner.region}
            if in_place or names & await tenant.table_names():
                await tenant.keep_only(names, prepare)
                spared.append(tenant)
        await self._tenants.reset("", prepare, spared)

    async def advance_clock(self, seconds: float) -> float:
        return await self._tenants.advance_clock("", seconds)

    async def regions(self, table: str) -> list[str]:
        """The regions in use, or those with this table."""
        return [each.owner.region for each in self._tenants if not table or table in await each.table_names()]

    async def end_faults(self) -> list[str]:
        """End all faults, and describe those that were never hit."""
        unhit = []
        for tenant in self._tenants:
            with suppress(ApiError):
                statuses = await (await tenant.services()).faults.forget_all()
                unhit += [str(each.fault) for each in statuses if each.fault.kind in REQUEST_KINDS and not each.hits]
        return unhit

    async def requests(self) -> int:
        return self._front.requests

    async def take_latest(self) -> list[str]:
        """The last requests since the previous call."""
        lines = [line.decode(errors="replace") for line in self._front.latest]
        self._front.latest.clear()
        return lines
