"""Wraps methods of other libraries once those are imported, so that the suite keeps its own order of imports."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial, wraps
from importlib.machinery import ModuleSpec
from inspect import getattr_static
from types import ModuleType
from typing import Any


class Patches:
    """A set of monkey patches. It joins `sys.meta_path` to see imports, and `close` undoes everything."""

    def __init__(self) -> None:
        self._waiting: dict[str, list[Callable[[ModuleType], None]]] = defaultdict(list)
        self._finding: set[str] = set()
        self._undo = ExitStack()
        sys.meta_path.insert(0, self)

    def after_import(self, module: str, action: Callable[[ModuleType], None]) -> None:
        """Call `action` now if the module is imported, and after each later import of it."""
        self._waiting[module].append(action)
        if module in sys.modules:
            action(sys.modules[module])

    def wrap(self, module: str, method: str, wrapper: Callable[..., Any], *, is_required: bool = False) -> None:
        """Replace "Class.method" or a function of the module with a call of `wrapper(original, *arguments)`.

        If the library's version lacks it, nothing happens, or RuntimeError is raised if it `is_required`.
        """
        self.after_import(module, partial(self._wrap, method, wrapper, is_required))

    def close(self) -> None:
        """Restore the methods, and stop watching imports."""
        self._undo.close()
        if self in sys.meta_path:
            sys.meta_path.remove(self)

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """Return the specification from the other finders, with a loader that runs the actions."""
        if name not in self._waiting or name in self._finding:
            return None
        self._finding.add(name)  # another finder of this kind asks all finders too
        try:
            finders = (each for each in sys.meta_path if hasattr(each, "find_spec"))
            specs = (finder.find_spec(name, path, target) for finder in finders)
            spec = next(filter(None, specs), None)
        finally:
            self._finding.remove(name)
        if spec is not None:
            spec.loader = _ActingLoader(spec.loader, self._waiting[name])  # type: ignore[assignment]
        return spec

    def _wrap(self, method: str, wrapper: Callable[..., Any], is_required: bool, module: ModuleType) -> None:
        class_name, _, name = method.rpartition(".")
        owner = getattr(module, class_name, None) if class_name else module
        found = None if owner is None else getattr_static(owner, name, None)
        if found is None:
            if is_required:
                raise RuntimeError(f"Trizone cannot redirect this version of {module.__name__}: it has no {method}.")
            return
        original = found.__func__ if isinstance(found, classmethod) else found

        @wraps(original)
        def wrapped(*arguments: Any, **keywords: Any) -> Any:
            return wrapper(original, *arguments, **keywords)

        if owner is module:
            wrapped.__module__ = module.__name__  # pickle would look for os.system in posix
        setattr(owner, name, classmethod(wrapped) if isinstance(found, classmethod) else wrapped)
        self._undo.callback(setattr, owner, name, found)


class _ActingLoader:
    """A wrapper of a module's loader, which calls the actions once the module has been executed."""

    def __init__(self, loader: Any, actions: Sequence[Callable[[ModuleType], None]]) -> None:
        self._loader = loader
        self._actions = actions

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        for action in self._actions:
            action(module)
