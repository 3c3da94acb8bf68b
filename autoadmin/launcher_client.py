"""Asks `trizone up`, the parent of this process, to kill, freeze and start storage nodes.

fault_controller.py uses it for injected faults. Each request is one line of JSON on a Unix socket, and lists all nodes
that should now be `killed` or `frozen`. Its field `killable` only asks whether those nodes could be killed.
"""

import asyncio
import os
import socket

import msgspec

from trizone.cluster.faults.messages import FaultReply, StoppedNodes, launcher_socket
from trizone.cluster.faults.model import FaultError
from trizone.cluster.system.sockets import address_of


class LauncherClient:
    """The client of the launcher. Its connection stays open: when it ends, the launcher lets all nodes run again."""

    def __init__(self, cluster_id: str) -> None:
        self._name = launcher_socket(os.getppid(), cluster_id)
        self._connection: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def supervise(self, nodes: StoppedNodes) -> None:
        """Stop these nodes and start all others. Raises FaultError."""
        try:
            reader, writer = self._connection = self._connection or await self._connect()
            writer.write(msgspec.json.encode(nodes) + b"\n")
            reply = msgspec.json.decode(await reader.readline(), type=FaultReply)
        except OSError, msgspec.DecodeError:
            self.close()
            if nodes.killed or nodes.killable:
                raise FaultError("Only trizone up can kill and start nodes; use freeze, or your supervisor.") from None
            return  # freezing works without a launcher, since fault injection also holds back the node's messages
        if reply.error:
            raise FaultError(reply.error)

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        with socket.socket(socket.AF_UNIX) as connection:  # uvloop cannot connect to an abstract name
            connection.setblocking(False)
            connection.connect(address_of(self._name))
            return await asyncio.open_unix_connection(sock=connection.dup())

    def close(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection[1].close()
            self._connection = None
