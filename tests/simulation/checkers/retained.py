"""Counts what a process keeps in memory, to find what outlives its purpose."""

import asyncio
import gc
from array import array
from collections import Counter, deque
from collections.abc import Container
from contextvars import Context
from logging import Logger
from types import CodeType, FunctionType, ModuleType

from tests.support.garbage import is_product
from tests.support.power_cuts import PowerCutDisk
from trizone.cluster.catalog.record_map import RecordMap

_SHARED = (type, ModuleType, CodeType, Logger, Context, asyncio.AbstractEventLoop, PowerCutDisk)
_CONTAINERS = (dict, list, set, frozenset, tuple, deque, array)


def retained(root: object, skipped: Container[str]) -> Counter[str]:
    """The objects and container entries that `root` reaches, by the `Class.attribute` that holds them.

    It stops at `skipped` attributes, and at the simulation's own objects, such as disks and the network.
    """
    counts, seen, waiting = Counter[str](), {id(root): root}, deque([("", root)])
    while waiting:
        holder, value = waiting.popleft()
        counts[holder] += 1 + (len(value) if isinstance(value, _CONTAINERS) else 0)
        for name, member in _members(holder, value):
            if name not in skipped and id(member) not in seen and _is_counted(member):
                seen[id(member)] = member
                waiting.append((name, member))
    return counts


def _is_counted(value: object) -> bool:
    if value is None or isinstance(value, (int, float, str, bytes, *_SHARED)):
        return False
    return is_product(value) or not str(type(value).__module__).startswith("tests.")


def _members(holder: str, value: object) -> list[tuple[str, object]]:
    if isinstance(value, FunctionType):
        return [(holder, cell) for cell in value.__closure__ or ()]
    if isinstance(value, RecordMap):  # without its edits, of which it keeps a fixed number
        return [(holder, member) for member in (*value.values(), value.selections, value.totals)]
    if isinstance(value, _CONTAINERS) or not is_product(value):
        return [(holder, member) for member in gc.get_referents(value)]
    slots = [name for kind in type(value).__mro__ for name in getattr(kind, "__slots__", ())]
    names = [*slots, *getattr(value, "__dict__", ())]
    return [(f"{type(value).__name__}.{name}", getattr(value, name, None)) for name in names]
