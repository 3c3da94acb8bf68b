"""Several runs of OpenTofu on one state: never do two hold its lock, and each one builds on the state of the last."""

import json
import os
import subprocess
from functools import partial
from pathlib import Path

from tests.clients.recipes.recipe import Load, Recipe, run, start, wait_for
from tests.support.seaweed import Seaweed

LOCK = "--key=LockID=states/shop.tfstate"
APPLY = ("apply", "-auto-approve", "-no-color")
GAVE_UP = ("Error acquiring the state lock", "no lock info found")
"""OpenTofu stops waiting if the lock is released between its refused put and its get of the holder's name."""
# A provisioner runs under the lock. It fails if another is running, and waits while the file "pause" exists.
RESOURCE = """
resource "terraform_data" "run" {
  triggers_replace = uuid()
  provisioner "local-exec" {
    working_dir = ".."
    command     = "mkdir held && echo ${self.id} >>runs && while [ -e pause ]; do sleep 0.1; done && rmdir held"
  }
}
"""


def s3_server():
    """Return an S3 server that accepts the user's key."""
    Path("s3").mkdir()
    server = Seaweed(Path("s3"))
    config = json.loads(Path("s3/s3.json").read_text())
    key = {"accessKey": os.environ["AWS_ACCESS_KEY_ID"], "secretKey": os.environ["AWS_SECRET_ACCESS_KEY"]}
    config["identities"][0]["credentials"].append(key)
    Path("s3/s3.json").write_text(json.dumps(config))
    return server


def checkout(name, backend):
    """Initialise a folder, and return the command for it."""
    Path(name).mkdir()
    Path(name, "main.tf").write_text(backend + RESOURCE)
    run("tofu", f"-chdir={name}", "init")
    return "tofu", f"-chdir={name}"


def attempt(tofu, *options):
    return subprocess.run([*tofu, *APPLY, *options], capture_output=True, text=True, check=False)


def hold_through_a_failover(recipe, holder, other):
    Path("pause").touch()
    holding = start("holder", *holder, *APPLY)
    wait_for(Path("held").exists, "the lock is held")
    with recipe.without_leader("kill", LOCK):
        refused = attempt(other)
        assert "ConditionalCheckFailedException" in refused.stderr, refused.stdout + refused.stderr
        Path("pause").unlink()
        assert holding.wait() == 0


def main():
    recipe = Recipe("OpenTofu", "locks")
    with s3_server() as s3:
        s3.client.create_bucket(Bucket="states")
        backend = recipe.block("hcl").replace("https://s3.example.com", s3.endpoint)
        first, second = checkout("first", backend), checkout("second", backend)
        hold_through_a_failover(recipe, first, second)
        outputs = []

        def apply(tofu):
            done = attempt(tofu, "-lock-timeout=170s")
            if all(words in done.stderr for words in GAVE_UP):
                print("a run stopped waiting for the lock")
            else:
                assert done.returncode == 0, done.stdout + done.stderr
                outputs.append(done.stdout)

        with Load("an apply", partial(apply, first)) as alone:
            recipe.fail_over_under(alone, LOCK)
        with Load("an apply beside another", partial(apply, first), partial(apply, second)) as competing:
            recipe.fail_over_under(competing, LOCK)

    *replaced, _ = Path("runs").read_text().split()
    assert len(replaced) == len(outputs)
    assert all(sum(f"Destroying... [id={each}]" in output for output in outputs) == 1 for each in replaced)
    recipe.check_policy()


if __name__ == "__main__":
    main()
