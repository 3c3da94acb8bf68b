"""The console of the drill's Compose project: console.py ENDPOINT REGION PORT.

`trizone console` listens on loopback, which a published port does not reach. Here the cluster enforces authentication,
and only a browser that presents the token acts as its admin.
"""

import os
import socket
import sys
import tomllib
from pathlib import Path

from trizone.console.server import serve
from trizone.operator_tools.launcher.console import TOKEN_VARIABLE
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.ports import ALL_ADDRESSES

if __name__ == "__main__":
    endpoint, region, port = sys.argv[1:]
    users = tomllib.loads(Path("/cluster/admin.toml").read_text(encoding="utf-8"))["users"]
    ((key, secret),) = users["admin"]["keys"].items()
    os.environ.update(AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret, AWS_REGION=region)
    listener = socket.create_server((ALL_ADDRESSES, int(port)))
    serve(listener, parse_endpoint(endpoint), region, os.environ.pop(TOKEN_VARIABLE))
