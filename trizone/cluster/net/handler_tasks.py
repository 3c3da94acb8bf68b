"""Runs the handlers of a server, for both the gRPC transport and the in-process one."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from trizone.cluster.net.transport import CutOffError
from trizone.cluster.runtime.tasks import stop

STOP_TIMEOUT_S = 1.0
"""How long handlers may go on when their server stops."""

_log = logging.getLogger(__name__)


class HandlerTasks:
    """The running handlers.

    Each has its own task, because the task of a call is cancelled when the caller disconnects, and a handler must not
    be interrupted in the middle of a change.
    """

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[Any]] = set()

    def start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Run `work` as a task, and keep the task until it ends."""
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def finish(self, timeout_s: float = STOP_TIMEOUT_S) -> None:
        """Wait for all tasks, and cancel those that take longer."""
        if self._tasks:
            await asyncio.wait(set(self._tasks), timeout=timeout_s)
        await stop(*self._tasks)

    async def cancel(self) -> None:
        """Cancel all tasks and wait for them."""
        await stop(*self._tasks)


async def guarded(method: str, handler: Callable[[Any], Awaitable[Any]], argument: object) -> Any:
    """Return the handler's answer, or None after logging why it failed."""
    try:
        return await handler(argument)
    except CutOffError:  # an injected fault has stopped the call, which is no bug to log
        return None
    except Exception:
        _log.exception("the handler of %s failed", method)
        return None
