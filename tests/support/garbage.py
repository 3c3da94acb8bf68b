"""Finds reference cycles."""

import gc
from collections import Counter
from contextlib import contextmanager


def is_product(value):
    return any(str(kind.__module__).startswith("trizone.") for kind in type(value).__mro__)


@contextmanager
def cyclic_garbage():
    """After the block, it holds the product's objects that only a garbage collection frees, counted by class."""
    found = Counter()
    gc.collect()
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        yield found
        gc.collect()
        found.update(type(each).__name__ for each in gc.garbage if is_product(each))
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
