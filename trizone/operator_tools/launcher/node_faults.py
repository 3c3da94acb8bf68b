"""Carries out the injected faults that need a supervisor: it kills, freezes and starts storage nodes for auto-admin.

The launcher of `trizone up` listens on a Unix socket, which only its own user may use. Auto-admin's fault controller
sends one JSON line for each change, with all nodes that must be killed or frozen now, and gets one line in reply.
Auto-admin is the launcher's child, so it finds the socket by its parent's pid (autoadmin/launcher_client.py). It keeps
one connection open, and no other client is expected.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Mapping

import msgspec

from trizone.cluster.faults.messages import FaultReply, StoppedNodes, launcher_socket
from trizone.cluster.system.sockets import is_own_user, listening
from trizone.errors import CommandError
from trizone.operator_tools.launcher.supervisor import Child


@contextlib.asynccontextmanager
async def serve_node_faults(cluster_id: str, nodes: Mapping[str, Child]) -> AsyncIterator[None]:
    """Serve the socket while the block runs. `nodes` has the storage nodes' supervisors, by name.

    When a connection ends, all nodes run again. Raises CommandError if the socket cannot be created.
    """

    async def apply(stopped: StoppedNodes) -> FaultReply:
        """Kill or freeze the named nodes, and let all others run.

        A killed node gets SIGKILL and is not restarted, and a frozen one gets SIGSTOP. A node that this launcher did
        not start cannot be killed. It can be frozen, because the transports hold back a frozen node's messages anyway.
        """
        # `killable` only asks whether those nodes could be killed. Nothing happens to them.
        if unknown := (stopped.killed | stopped.killable) - nodes.keys():
            return FaultReply(error=f"trizone up did not start the node {min(unknown)}; use freeze.")
        for name, child in nodes.items():
            await child.hold(killed=name in stopped.killed, frozen=name in stopped.frozen)
        return FaultReply()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            if not is_own_user(writer.get_extra_info("socket")):
                return
            with contextlib.suppress(OSError, msgspec.DecodeError):
                while line := await reader.readline():
                    reply = await apply(msgspec.json.decode(line, type=StoppedNodes))
                    writer.write(msgspec.json.encode(reply) + b"\n")
            await apply(StoppedNodes())  # the connection has ended, and its faults with it

    with contextlib.ExitStack() as stack:
        try:
            bound = stack.enter_context(listening(launcher_socket(os.getpid(), cluster_id)))
        except OSError as error:
            raise CommandError(f"The launcher's socket cannot be created: {error.strerror or error}.") from None
        server = await asyncio.start_unix_server(serve, sock=bound)
        stack.callback(server.close)
        yield
