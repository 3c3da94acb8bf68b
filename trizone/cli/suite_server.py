"""Runs the test server of `pytest --trizone`, in a child process of the test run.

Usage: python -m trizone.cli.suite_server PORT_DESCRIPTOR CONTROL_DESCRIPTOR REPAIRS

The descriptors are inherited sockets: the server's endpoint, and the pytest plugin's control channel.
"""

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
    port = socket.socket(fileno=int(sys.argv[1]))
    control = socket.socket(fileno=int(sys.argv[2]))
    uvloop.run(serve_suite(port, control, repairs=sys.argv[3] == "true"))
    os._exit(0)  # the test run waits for this, and the data is already removed
