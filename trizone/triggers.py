"""`Cluster.triggers`: calls a test's functions with the changes of tables. See docs/using/your-tests.md."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing, contextmanager
from itertools import count
from typing import TYPE_CHECKING, Any, TypeVar, Unpack

from trizone.client.mappings import MappingClient
from trizone.client.router_client import RouterClient
from trizone.dynamo.errors import ApiError
from trizone.handlers import attachment
from trizone.handlers.attachment import MappingOptions
from trizone.handlers.in_cluster import ClusterFunctions

if TYPE_CHECKING:
    from trizone.router.triggers.service import RouterTriggers

__all__ = ["MappingOptions", "TriggerError", "Triggers"]

_Result = TypeVar("_Result")


class TriggerError(Exception):
    """A trigger has dropped records without an exception in this process, as after a partial batch response."""


class Triggers:
    """The triggers of a `Cluster`'s first region. `Cluster.triggers` makes it."""

    def __init__(
        self, connect: Callable[[], RouterClient], attach: Callable[[Callable[[RouterTriggers], Any]], Any]
    ) -> None:
        self._connect, self._attach = connect, attach
        self._running: tuple[ClusterFunctions, asyncio.AbstractEventLoop] | None = None

    def add(
        self,
        table: str,
        function: Callable[[Any, Any], object],
        *,
        function_name: str | None = None,
        timeout: float = 900.0,
        **options: Unpack[MappingOptions],
    ) -> str:
        """Call `function(event, context)` with the table's later changes, and return the UUID of the mapping.

        The function may be async, and runs in other threads. A table without a stream gets one with both images.
        Unlike on Lambda, `retries` is 0 by default. If the stream has a mapping to `function_name`, the function gets
        that one's batches. Raises TypeError and ValueError.
        """
        if unknown := options.keys() - MappingOptions.__optional_keys__:
            known = ", ".join(("function_name", "timeout", *MappingOptions.__annotations__))
            raise TypeError(f"there is no option {min(unknown)!r}; the options are {known}")
        if not callable(function):
            raise TypeError(f"{function!r} is not a function")
        if not (isinstance(timeout, int | float) and 0 < timeout <= 86_400):
            raise ValueError("the timeout is a number of seconds above 0, up to a day")
        with self._router() as router:
            stream = attachment.stream_of(router, table, enable=True)
            name = function_name or _free_name(router, stream, function)
            if (mapping := function_name and attachment.find(router, stream, name)) and options:
                raise ValueError(f"the mapping to {name} exists, and keeps its own options")
            uuid = str((mapping or attachment.create(router, stream, name, {"retries": 0, **options}))["UUID"])

        async def serve(functions: ClusterFunctions) -> None:
            functions.serve(uuid, function, timeout)

        self._run(serve)
        return uuid

    def remove(self, uuid: str) -> None:
        """Delete a mapping. Raises ValueError if there is none."""
        with self._router() as router:
            MappingClient(router).delete(uuid)

    def wait(self, timeout: float = 10.0, *, cascade: bool = True) -> None:
        """Return once all enabled mappings have handled the earlier writes, and with `cascade` those that followed.

        If records were dropped since the last wait, it raises the function's exception, or else TriggerError. After
        `timeout` seconds it raises TimeoutError.
        """
        __tracebackhide__ = True  # for pytest
        if (problem := self._run(lambda functions: functions.wait(timeout, cascade))) is None:
            return
        if problem.is_timeout:
            raise TimeoutError(problem.text) from problem.error
        if problem.error is None:
            raise TriggerError(problem.text)
        problem.error.add_note(f"{problem.text}.")
        raise problem.error

    @contextmanager
    def _router(self) -> Iterator[RouterClient]:
        with closing(self._connect()) as router:
            try:
                yield router
            except ApiError as error:
                raise (ValueError if error.status < 500 else RuntimeError)(error.message) from None

    def _run(self, work: Callable[[ClusterFunctions], Coroutine[Any, Any, _Result]]) -> _Result:
        """On the cluster's loop, but not in turn with its commands, which a function may use meanwhile."""
        functions, loop = self._attach(self._current)
        return asyncio.run_coroutine_threadsafe(work(functions), loop).result()

    def _current(self, router: RouterTriggers) -> tuple[ClusterFunctions, asyncio.AbstractEventLoop]:
        if self._running is None or self._running[0].is_closed:
            self._running = ClusterFunctions(router), asyncio.get_running_loop()
            router.on_close(self._running[0].close)
        return self._running


def _free_name(router: RouterClient, stream: str, function: object) -> str:
    name = attachment.function_name_for(getattr(function, "__name__", type(function).__name__))
    taken = set(map(attachment.function_of, MappingClient(router).listed(EventSourceArn=stream)))
    names = (f"{name}-{number}" if number > 1 else name for number in count(1))
    return next(each for each in names if each not in taken)
