"""Two Vault servers: only one is active, no acknowledged secret is lost, and the standby takes over."""

import secrets
import time
from pathlib import Path

from tests.clients.recipes.recipe import Load, Recipe, ask, is_answering, start, wait_for

LISTENER = """
listener "tcp" {{
  address     = "127.0.0.1:{port}"
  tls_disable = true
}}
api_addr      = "http://127.0.0.1:{port}"
disable_mlock = true
"""


class Server:
    def __init__(self, storage, port):
        self.url = f"http://127.0.0.1:{port}/v1"
        Path(f"{port}.hcl").write_text(storage + LISTENER.format(port=port))
        self.process = start(f"vault-{port}", "vault", "server", f"-config={port}.hcl")
        wait_for(lambda: is_answering(f"{self.url}/sys/seal-status"), "Vault listens")

    def is_active(self):
        return is_answering(f"{self.url}/sys/health")

    def active_since(self):
        return ask(f"{self.url}/sys/leader")["active_time"]


def main():
    recipe = Recipe("Vault", "vault")
    first, second = (Server(recipe.block("hcl"), port) for port in (8200, 8210))
    keys = ask(f"{first.url}/sys/init", {"secret_shares": 1, "secret_threshold": 1})
    acknowledged = {}

    def call(server, path, body=None, method=None):
        return ask(f"{server.url}/{path}", body, method, {"X-Vault-Token": keys["root_token"]})

    def write():
        name, secret = f"n{len(acknowledged)}", {"password": secrets.token_hex()}
        call(first, f"secret/{name}", secret)
        acknowledged[name] = secret

    def watch():
        # The third look rules out a handover between the first two.
        assert not (first.is_active() and second.is_active() and first.is_active()), "both are active"

    for server in (first, second):
        ask(f"{server.url}/sys/unseal", {"key": keys["keys"][0]})
        wait_for(first.is_active, "the first server is active")
    call(first, "sys/mounts/secret", {"type": "kv"})
    since = first.active_since()

    with Load("a look at both servers", watch):
        with Load("writing a secret", write) as writing:
            recipe.fail_over_under(writing)
        assert first.active_since() == since

        call(first, "sys/step-down", {})
        wait_for(second.is_active, "the standby follows a server that has stepped down")
        with recipe.without_leader("kill"):
            second.process.kill()
            began = time.monotonic()
            wait_for(first.is_active, "the standby follows a killed server")
            print(f"the standby took over after {time.monotonic() - began:.1f} s")

    # A server empties its cache when it becomes active, so these come from the table.
    assert set(call(first, "secret/", method="LIST")["data"]["keys"]) == set(acknowledged)
    assert {name: call(first, f"secret/{name}")["data"] for name in acknowledged} == acknowledged
    recipe.check_policy()


if __name__ == "__main__":
    main()
