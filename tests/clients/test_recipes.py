"""Vault, OpenTofu and Feast keep their promises through failovers, with the blocks of the manual's page of recipes."""

import shlex
import sys
from pathlib import Path

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, Client, NotHereError, prepare
from tests.support.launching import isolated
from tests.support.sources import ROOT

TIMEOUT_S = 900
# The page names these versions, and some of their faults.
APPLICATIONS = (
    Client("vault", "vault", conda=("vault=2.0.1",)),
    Client("opentofu-locks", "opentofu", conda=("opentofu=1.11.5", "seaweedfs=4.18")),
    # The server of Feast 0.59 passes an argument that protobuf 7 has removed.
    Client("feast", "feast", conda=("feast=0.59.0", "boto3=1.43", "aiobotocore=3.9", "python=3.11", "protobuf=6")),
)
QUIET = "AWS_EC2_METADATA_DISABLED=true CHECKPOINT_DISABLE=1 FEAST_USAGE=False TF_INPUT=0"

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + TIMEOUT_S)]


@pytest.mark.parametrize("application", APPLICATIONS, ids=lambda each: each.program)
def test_a_recipe_works_with_its_policy_through_failovers(application, tmp_path):
    try:
        prepare(application, HOME / application.name)
    except NotHereError as reason:
        pytest.skip(f"needs micromamba, and {' '.join(application.conda)} from conda-forge: {reason}")
    programs = shlex.quote(f"{HOME / application.name / 'conda/bin'}:{Path(sys.executable).parent}")
    steps = (
        f'export {QUIET} HOME="$PWD" PATH={programs}:"$PATH" PYTHONPATH={shlex.quote(str(ROOT))}',
        # Linux shares the CPU among sessions first, and each of the services has one.
        f'setsid --wait "$PYTHON" -m tests.clients.recipes.{application.program}',
    )

    ended = isolated("\n".join(steps), tmp_path, timeout=TIMEOUT_S)

    print(f"\n{ended.stdout}")
    logs = "".join(f"\n{log.name}:\n{log.read_text()[-2_000:]}" for log in tmp_path.glob("*.log"))
    assert ended.returncode == 0, ended.stderr + logs
