"""The controls of glibc's heap. `mallopt` and `malloc_trim` are None with other C libraries."""

import ctypes
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from trizone.cluster.system.kernel import c_function

HELD_BLOCKS_MAX: Final = 256
_HEAP_PADDING_BYTES: Final = 64
"""A block in the heap exceeds its size by less than this. One in a mapping of its own is rounded up to whole pages."""

mallopt = c_function("mallopt")
malloc_trim = c_function("malloc_trim")
_malloc, _free, _usable_size = map(c_function, ("malloc", "free", "malloc_usable_size"))
_malloc.restype = ctypes.c_void_p


@contextmanager
def holding_free_blocks(size: int) -> Iterator[None]:
    """Allocate the heap's free blocks of this size without touching them, and free them afterwards.

    Meanwhile, malloc has to serve such a size from a new mapping, whose pages take no memory until they are used.

    `size` must be a multiple of the page size, and above malloc's threshold for mappings. Only for glibc.
    """
    with ExitStack() as stack:
        for _ in range(HELD_BLOCKS_MAX):
            block = ctypes.c_void_p(_malloc(ctypes.c_size_t(size)))
            stack.callback(_free, block)
            if not block or _usable_size(block) > size + _HEAP_PADDING_BYTES:
                break  # malloc has failed or made a new mapping, so the heap has no such block left
        yield
