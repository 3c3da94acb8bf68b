"""The server of `pytest --trizone`: python -m trizone.cli.suite_server PORT_DESCRIPTOR CONTROL_DESCRIPTOR STRICT."""

from __future__ import annotations

import os
import socket
import sys

from trizone.cluster.runtime.imports import without_garbage_collection

with without_garbage_collection():
    import uvloop

    from trizone.testing.suite_control import serve_suite
    from trizone.toolkit.local.parent import die_with_parent


if __name__ == "__main__":
    die_with_parent()
    port, control = (socket.socket(fileno=int(each)) for each in sys.argv[1:3])
    uvloop.run(serve_suite(port, control, strict=sys.argv[3]))
    os._exit(0)  # the test run waits for this, and the data is already removed
