"""The cluster that the manual's pages on clients assume, and a shell for their commands."""

import json
import subprocess
from contextlib import contextmanager

import boto3

from tests.clients.environments import INSTALL_SECONDS_MAX
from tests.clients.projects import environment
from tests.support.launching import finished, running


class SecuredCluster:
    """A cluster with TLS and signatures. `variables` and `client` have the key of its admin."""

    def __init__(self, data, endpoint):
        self.data, self.endpoint, self.authority = data, endpoint, str(data / "certs/ca.pem")
        self.key = self.new_user("root", "--admin")
        self.variables = self.variables_of(self.key)
        self.client = boto3.client("dynamodb", "us-east-1", None, True, self.authority, endpoint, *self.key)

    def command(self, *words):
        """Run a command of `trizone` with the data directory, and return what it prints."""
        done = finished(*words, "--data", str(self.data), timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def new_user(self, *words):
        """Create a user, and return its access key and secret."""
        made = json.loads(self.command("user", "create", *words, "--json"))
        return made["access_key"], made["secret"]

    def variables_of(self, key):
        """Return the environment of a client with this key."""
        return environment(*key, AWS_ENDPOINT_URL_DYNAMODB=self.endpoint, AWS_CA_BUNDLE=self.authority)


@contextmanager
def secured_cluster(folder):
    """Yield a `SecuredCluster` whose files are in this folder."""
    places = "--data", str(folder / "data"), "--key-file", str(folder / "key")
    with running("--port", "0", "--tls", "--auth", "enforce", *places) as up:
        yield SecuredCluster(folder / "data", up.endpoint())


def shell(script, folder, variables):
    """Run the commands of a block, and return what they print."""
    words = ["sh", "-ec", script]
    return subprocess.check_output(words, cwd=folder, env=variables, text=True, timeout=INSTALL_SECONDS_MAX)
