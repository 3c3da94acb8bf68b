"""Defers and speeds up imports, so that a cluster inside a test process (`trizone.Cluster`) starts quickly.

Such a cluster imports a feature when it is first used: through a `LazyMapping`, or inside the function that needs it. A
service in its own process loads all of that before it serves.
"""

import gc
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any


class LazyMapping[Key, Value](Mapping[Key, Value]):
    """A read-only mapping whose keys are known at once, and whose values are loaded on first use and then kept.

    `load` returns a key's value, typically by importing a module. It must not return None, which means "not loaded
    yet".
    """

    def __init__(self, keys: Iterable[Key], load: Callable[[Key], Value]) -> None:
        self._values: dict[Key, Value | None] = dict.fromkeys(keys)
        self._load = load

    def __getitem__(self, key: Key) -> Value:
        if (value := self._values[key]) is None:
            value = self._values[key] = self._load(key)
        return value

    def get(self, key: Key, default: Any = None) -> Any:
        """Return the key's value, or `default` for an unknown key.

        Unlike `Mapping.get`, let a KeyError of `load` through.
        """
        return self._values.get(key) or (self[key] if key in self._values else default)

    def __contains__(self, key: object) -> bool:
        return key in self._values

    def __iter__(self) -> Iterator[Key]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


@contextmanager
def without_garbage_collection() -> Iterator[None]:
    """Suspend the cyclic garbage collector during a large import.

    The import's objects all stay alive, and looking for garbage among them takes a quarter of its time.
    """
    if was_enabled := gc.isenabled():
        gc.disable()
    try:
        yield
    finally:
        # Freezing and unfreezing moves all objects to the oldest generation without examining them. It is skipped if
        # other code has frozen objects, because `unfreeze` would release those too. Counting them visits each one,
        # which is only worthwhile if a collection is due.
        if gc.get_count()[0] > gc.get_threshold()[0] and not gc.get_freeze_count():
            gc.freeze()
            gc.unfreeze()
        if was_enabled:
            gc.enable()
