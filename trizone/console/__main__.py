"""The console as the launcher starts it: python -m trizone.console DESCRIPTOR ENDPOINT REGION.

DESCRIPTOR is the number of an inherited listening socket. The optional token in `TOKEN_VARIABLE` lets the browser that
presents it use this process's AWS credentials.
"""

import os
import socket
import sys

from trizone.operator_tools.launcher.console import TOKEN_VARIABLE
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.parent import die_with_parent

if __name__ == "__main__":
    die_with_parent()
    from trizone.console.server import serve

    descriptor, endpoint, region = sys.argv[1:]
    serve(socket.socket(fileno=int(descriptor)), parse_endpoint(endpoint), region, os.environ.pop(TOKEN_VARIABLE, ""))
