"""The background tasks of a node."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


class Tasks:
    """Starts work in the node's task group, which exists while the node runs."""

    def __init__(self, group: asyncio.TaskGroup | None = None) -> None:
        self.group = group

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None] | None:
        """Run `work` in the background; its failure stops the node. Returns None if the node is already stopping."""
        assert self.group is not None, "the node does not run yet"
        try:
            return self.group.create_task(work)
        except RuntimeError:  # the task group raises this once one of its tasks has failed
            work.close()
            return None
