"""Memory limits, which include a process's page cache, by cgroups of either version (cgroups(7))."""

import os
import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.gigabytes.cluster import wait_until

CGROUPS = Path("/sys/fs/cgroup")


@contextmanager
def memory_limit(mebibytes: int) -> Iterator[Path]:
    """Yield the file by which a process joins a new cgroup, which does not swap. Its members must end in the block."""
    limit = mebibytes << 20
    if own := re.search(r":memory:/(.*)", Path("/proc/self/cgroup").read_text()):
        parent = CGROUPS / "memory" / own[1]
        limit_file, swap_file, threads_file = "memory.limit_in_bytes", "memory.swappiness", "tasks"
    else:
        parent = CGROUPS  # in version 2, only the root can have both processes and children with limits
        limit_file, swap_file, threads_file = "memory.max", "memory.swap.max", "cgroup.threads"
    try:
        group = Path(tempfile.mkdtemp(prefix=f"trizone-{os.getpid()}-", dir=parent))
    except OSError as error:
        sys.exit(f"The benchmark cannot create a cgroup in {parent} ({error.strerror}): --memory 0 needs none.")
    try:
        if not (group / limit_file).exists():
            sys.exit(f"The cgroups in {parent} have no memory controller: --memory 0 needs none.")
        (group / limit_file).write_text(str(limit))
        if (group / swap_file).exists():
            (group / swap_file).write_text("0")
        yield group / "cgroup.procs"
    finally:
        threads = group / threads_file  # a node's watchdog may end after the node
        wait_until(lambda: not (threads.exists() and threads.read_text()), f"the processes of {group} to end")
        group.rmdir()
