"""Calls a test's Python functions with the changes of tables, as Lambda does with a DynamoDB stream.

Tests reach this as `Cluster.triggers`. Each trigger is an event source *mapping*, which sends one stream to one
function. See docs/using/fixtures.md.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing, contextmanager
from itertools import count
from typing import TYPE_CHECKING, Any, Unpack

from trizone.dynamo.errors import ApiError
from trizone.testing.handlers import attachment
from trizone.testing.handlers.attachment import MappingOptions
from trizone.testing.handlers.in_cluster import ClusterFunctions
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient

if TYPE_CHECKING:
    from trizone.router.embedding import RouterTriggers

__all__ = ["MappingOptions", "TriggerError", "Triggers"]


class TriggerError(Exception):
    """A trigger has dropped records without an exception in this process, as after a partial batch response."""


class Triggers:
    """The triggers of a `Cluster`'s first region. Get it from `Cluster.triggers`.

    Args:
        connect: Supplied by `Cluster`. It returns a new client of the router.
        attach: Supplied by `Cluster`. It calls a function with the router's triggers, on the cluster's event loop.
    """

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

        Args:
            table: The table's name. A table without a stream gets one with both images.
            function: The handler, which gets Lambda's event and context. It may be async, and runs in other threads.
            function_name: The function's name in the mapping; by default one derived from `function`. If the stream
                already has a mapping to this name, the function gets that one's batches.
            timeout: The seconds that one call may take, above 0 and up to a day.
            **options: The settings of a new mapping; see `MappingOptions`. Unlike on Lambda, `retries` is 0 by default.

        Raises:
            TypeError: An option is unknown, or `function` is not callable.
            ValueError: The table does not exist, a value is wrong, or options are given for an existing mapping.
            RuntimeError: The cluster has stopped, or has failed to answer.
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
        """Delete a mapping, so that its function gets no more changes.

        Args:
            uuid: The mapping's UUID, as `add` returned it.

        Raises:
            ValueError: There is no such mapping.
            RuntimeError: The cluster has stopped, or has failed to answer.
        """
        with self._router() as router:
            MappingClient(router).delete(uuid)

    def wait(self, timeout: float = 10.0, *, cascade: bool = True) -> None:
        """Block until all enabled mappings have handled the writes that were made before this call.

        Once records have been dropped, it waits at most one more second, so other shards may still be behind.

        Args:
            timeout: The longest wait, in seconds.
            cascade: Whether to wait also for the writes that follow, such as those that the functions make.

        Raises:
            Exception: A function's own exception, if it caused records to be dropped since the last wait.
            TriggerError: Records were dropped since the last wait, without an exception in this process.
            TimeoutError: The mappings have not caught up after `timeout` seconds.
            RuntimeError: The cluster has stopped.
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
        """Open a client of the router for the block, and turn its errors into ValueError or RuntimeError."""
        with closing(self._connect()) as router:
            try:
                yield router
            except ApiError as error:
                raise (ValueError if error.status < 500 else RuntimeError)(error.message) from None

    def _run[Result](self, work: Callable[[ClusterFunctions], Coroutine[Any, Any, Result]]) -> Result:
        """Run `work` on the cluster's event loop, and return its result.

        It does not take a turn among the cluster's commands, because a trigger's function may use those meanwhile.
        """
        functions, loop = self._attach(self._current)
        return asyncio.run_coroutine_threadsafe(work(functions), loop).result()

    def _current(self, router: RouterTriggers) -> tuple[ClusterFunctions, asyncio.AbstractEventLoop]:
        """Return the registry of functions and its event loop. A closed one, as after a reset, is replaced."""
        if self._running is None or self._running[0].is_closed:
            self._running = ClusterFunctions(router), asyncio.get_running_loop()
            router.on_close(self._running[0].close)
        return self._running


def _free_name(router: RouterClient, stream: str, function: object) -> str:
    """Derive a name from the function's, with a number if a mapping of the stream already uses it."""
    name = attachment.function_name_for(getattr(function, "__name__", type(function).__name__))
    taken = set(map(attachment.function_of, MappingClient(router).listed(EventSourceArn=stream)))
    names = (f"{name}-{number}" if number > 1 else name for number in count(1))
    return next(each for each in names if each not in taken)
