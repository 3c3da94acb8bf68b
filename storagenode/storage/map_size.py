"""The size of a store's memory map. A map costs address space, not memory or disk.

A process has 128 TiB of address space and a node may hold thousands of stores, so each map starts small and grows with
its file. A resize ends every open read. It therefore becomes due long before the map is full, and can wait for them.
"""

import mmap
from typing import Final

FIRST_MAP_BYTES: Final = 1 << 30
GROWTH: Final = 4
"""A map is at least this many times its file, because the file grows quickly while a copy pins its old pages."""
_NO_ACCESS: Final = 0


def wanted_map_bytes(map_bytes: int, file_bytes: int) -> int:
    """The map's size, doubled until it suits the file."""
    while map_bytes < GROWTH * file_bytes:
        map_bytes *= 2
    return map_bytes


def has_address_space(size: int) -> bool:
    """Whether the process can map `size` more bytes. LMDB loses its old map if it cannot get the new one."""
    try:
        mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE, prot=_NO_ACCESS).close()
    except OSError, OverflowError:
        return False
    return True
