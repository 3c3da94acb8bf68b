"""Real servers for other AWS services, on loopback."""

import os
import socket
import subprocess
from contextlib import contextmanager

from tests.clients.environments import HOME, Client, prepare
from tests.support.waiting import eventually

MINISTACK = Client("ministack", "", python=("ministack==1.6.4",))
KINESALITE = Client("kinesalite", "", node=("kinesalite@3.3.3",))
MOTO = Client("moto", "bin/moto_server -H 127.0.0.1 -p", python=("moto[dynamodb]", "flask", "flask-cors"))


def moto():
    """Yields its URL. Raises NotHereError."""
    port = _free_port()
    return _served(MOTO, [*MOTO.program.split(), str(port)], port, {})


def ministack():
    """Yields its URL. By default it listens on all addresses and removes Docker containers. Raises NotHereError."""
    port, folder = _free_port(), HOME / MINISTACK.name
    safe = {"BIND_HOST": "127.0.0.1", "SFTP_ENABLED": "0", "IOT_MTLS_ENABLED": "0"}
    variables = safe | {"DOCKER_HOST": f"unix://{folder}/none", "GATEWAY_PORT": str(port), "LOG_LEVEL": "WARNING"}
    return _served(MINISTACK, [str(folder / "bin" / "ministack")], port, variables)


def kinesalite():
    """Yields its URL. Its command listens on all addresses, so it runs as a library. Raises NotHereError."""
    port = _free_port()
    return _served(KINESALITE, ["node", "-e", f"require('kinesalite')().listen({port}, '127.0.0.1')"], port, {})


@contextmanager
def _served(server, command, port, variables):
    prepare(server, HOME / server.name)
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    environment = inherited | variables | {"AWS_EC2_METADATA_DISABLED": "true"}
    with subprocess.Popen(command, cwd=HOME / server.name, env=environment) as process:
        try:
            eventually(lambda: _listens(port), timeout=60)
            yield f"http://127.0.0.1:{port}"
        finally:
            process.terminate()
            try:
                process.wait(10)
            finally:
                process.kill()


def _free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def _listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
