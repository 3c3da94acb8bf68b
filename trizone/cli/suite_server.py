"""The server of `pytest --trizone`: python -m trizone.cli.suite_server PORT_DESCRIPTOR CONTROL_DESCRIPTOR."""

from __future__ import annotations

import os
import socket
import sys
from pathlib import Path

from trizone.cluster.runtime.imports import without_garbage_collection

with without_garbage_collection():
    import uvloop

    from trizone.client.router_client import RouterClient
    from trizone.launcher.parent import die_with_parent
    from trizone.single_process.suite_control import serve_suite


def _load_seed(seed: str, client: RouterClient) -> None:
    from trizone.loading.seeding import load_seed

    load_seed(client, Path(seed), lambda _: None)


if __name__ == "__main__":
    die_with_parent()
    port, control = (socket.socket(fileno=int(each)) for each in sys.argv[1:])
    uvloop.run(serve_suite(port, control, _load_seed))
    os._exit(0)  # the test run waits for this, and the data is already removed
