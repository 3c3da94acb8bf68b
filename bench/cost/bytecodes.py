"""Counts the bytecodes that each function executes."""

import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType


class _Function:
    """The count of one code object."""

    def __init__(self, frame: FrameType, ignored_modules: tuple[str, ...]) -> None:
        module = frame.f_globals.get("__name__", "")
        self.code = frame.f_code  # keeps its id from being reused
        self.name = f"{module}:{self.code.co_qualname}"
        self.is_ignored = module == __name__ or module.startswith(ignored_modules)
        self.bytecodes = 0


class BytecodeCounter:
    """Counts in all modules but those whose names begin with one of `ignored_modules`. What these call still counts."""

    def __init__(self, ignored_modules: tuple[str, ...] = ()) -> None:
        self._ignored_modules = ignored_modules
        self._functions: dict[int, _Function] = {}  # by id, because the code of different files can be equal

    def by_function(self) -> Counter[str]:
        """Return the counts under names of the form `module:function`."""
        counts: Counter[str] = Counter()
        for function in self._functions.values():
            if not function.is_ignored:
                counts[function.name] += function.bytecodes
        return counts

    def _add(self, frame: FrameType) -> _Function:
        function = _Function(frame, self._ignored_modules)
        self._functions[id(function.code)] = function
        return function

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Count within the block, through `sys.monitoring`."""
        monitoring = sys.monitoring
        tool = monitoring.PROFILER_ID
        monitoring.use_tool_id(tool, __name__)
        monitoring.register_callback(tool, monitoring.events.INSTRUCTION, self._instruction_callback())
        monitoring.set_events(tool, monitoring.events.INSTRUCTION)
        try:
            yield
        finally:
            monitoring.set_events(tool, monitoring.events.NO_EVENTS)
            monitoring.free_tool_id(tool)

    def _instruction_callback(self) -> Callable[[object, int], None]:
        """Return a callback that looks a function up only when another one runs, which saves much of its time."""
        function = self._add(sys._getframe())

        def count(code: object, _offset: int) -> None:
            nonlocal function
            if code is not function.code:
                function = self._functions.get(id(code)) or self._add(sys._getframe(1))
            function.bytecodes += 1

        return count
