"""Trizone, a DynamoDB-compatible store that runs as a real cluster.

The modules directly in this package are public, with the names in their `__all__`. Every subpackage is internal, except
for the name `trizone.cluster.Cluster`. See docs/using/public-interface.md. The layers, from the top:

    __main__  in_process  faults  triggers  stacks  streams  errors the public interface, with pytest_plugin
    cli  console  scenario  launcher  handlers  client  local       the tools behind it
    loading  backfill  backup                                       the engines that move data for those tools
    single_process  suites                                          the test server, and existing suites on it
    router  storagenode  autoadmin  replicator                      the services, which never import each other
    formats  cluster                                                what they share
    dynamo  replication                                             the pure core: DynamoDB's data model, and Raft
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from trizone.in_process import Cluster

__all__ = ["Cluster"]

_NOT_ON_WINDOWS = "Trizone does not run natively on Windows: use its container image, or install it in WSL."


def __getattr__(name: str) -> Any:
    """Import `Cluster` lazily, so that the command line starts faster."""
    if name == "Cluster":
        if sys.platform == "win32":
            raise RuntimeError(_NOT_ON_WINDOWS)
        from trizone.cluster.runtime.imports import without_garbage_collection

        with without_garbage_collection():
            from trizone.in_process import Cluster
        globals()[name] = Cluster  # a second pass would move the caller's garbage to the oldest generation
        return Cluster
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
