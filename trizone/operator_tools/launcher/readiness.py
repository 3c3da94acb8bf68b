"""Waits until the processes of `trizone up` are ready, by polling them over HTTP as a load balancer would."""

import asyncio
import re
import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress

from trizone.toolkit.local.data_directory import ProcessRecord

PAUSE_S = 0.03
TIMEOUT_S = 1.0
ROLL_CALL_TIMEOUT_S = 10.0
_CONFIRMED = b"\ntrizone_storagenode_replicas_in_roll_call 0"
_AUTO_ADMIN = re.compile(rb"^trizone_autoadmin_(nodes_live|leads|leader_known) (\d+)", re.MULTILINE)


async def http_get(address: str, path: str, *, https: bool = False) -> bytes | None:
    """Send a GET request and return the response's body, or None unless status 200 arrives within a second."""
    host, _, port = address.rpartition(":")
    try:
        async with asyncio.timeout(TIMEOUT_S):
            reader, writer = await asyncio.open_connection(host, int(port), ssl=_unverified() if https else None)
            try:
                # The last header gets status 200 even from a router that imitates DynamoDB Local's error for GET /.
                lines = f"Host: {address}\r\nConnection: close\r\nx-trizone-health: 1\r\n"
                writer.write(f"GET {path} HTTP/1.1\r\n{lines}\r\n".encode())
                answer = await reader.read()
            finally:
                writer.close()
    except OSError, TimeoutError:
        return None
    head, _, body = answer.partition(b"\r\n\r\n")
    return body if head.split()[1:2] == [b"200"] else None


def _unverified() -> ssl.SSLContext:
    """Return a TLS context without certificate verification: the check is local and sends no secret."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


async def is_ready(process: ProcessRecord, nodes: int) -> bool:
    """Return whether a process is ready.

    A router must answer clients. Auto-admin's leader needs reports from `nodes` nodes, and the others must follow it.
    """
    if await http_get(process.metrics, "/readyz") is None:
        return False
    match process.role:
        case "autoadmin":
            metrics = await http_get(process.metrics, "/metrics") or b""
            gauges = dict(_AUTO_ADMIN.findall(metrics))
            if int(gauges.get(b"leads", 0)):
                return int(gauges.get(b"nodes_live", 0)) >= nodes
            return bool(int(gauges.get(b"leader_known", 0)))
        case "router":
            return await http_get(process.address, "/", https=process.https) is not None
    return True


async def wait_until_ready(
    processes: Sequence[ProcessRecord], waiting: list[ProcessRecord], is_unfit: Callable[[str], bool] = lambda _: False
) -> None:
    """Wait until all processes are ready, except those for which `is_unfit` says that they will not start.

    The list `waiting` is updated in place, so that the caller can report which processes are not ready yet.
    """
    waiting[:] = processes
    while waiting:
        waiting[:] = [process for process in waiting if not is_unfit(process.name)]
        nodes = sum(process.role == "storagenode" and not is_unfit(process.name) for process in processes)
        ready = await asyncio.gather(*(is_ready(process, nodes) for process in waiting))
        waiting[:] = [process for process, done in zip(waiting, ready, strict=True) if not done]
        if waiting:
            await asyncio.sleep(PAUSE_S)


async def wait_for_roll_call(processes: Sequence[ProcessRecord], is_unfit: Callable[[str], bool]) -> None:
    """Wait until each storage node's peers have confirmed its log, or it has stopped, for a limited time."""
    with suppress(TimeoutError):
        async with asyncio.timeout(ROLL_CALL_TIMEOUT_S):
            for node in (each for each in processes if each.role == "storagenode"):
                while not is_unfit(node.name):
                    if _CONFIRMED in (await http_get(node.metrics, "/metrics") or b""):
                        break
                    await asyncio.sleep(PAUSE_S)


async def wait_until_served(endpoint: str) -> None:
    """Wait until a router answers at this URL."""
    scheme, _, address = endpoint.partition("://")
    while await http_get(address, "/", https=scheme == "https") is None:  # noqa: ASYNC110
        await asyncio.sleep(PAUSE_S)
