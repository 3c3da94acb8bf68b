"""OpenTofu and the AWS provider manage two regions with the manual's provider block, in a network of only loopback."""

import json
import re
import shlex
import shutil

import pytest

from tests.clients.environments import (
    HOME,
    INSTALL_SECONDS_MAX,
    OPENTOFU,
    SCRIPTS,
    NotHereError,
    prepare,
)
from tests.support.launching import isolated
from tests.support.sources import ROOT

TIMEOUT_S = 2_400
"""The provider pauses for minutes after changes of replicas, and each of its many starts takes seconds of CPU.

Beside the other clusters of `make test-full` on two slow cores, each of the six commands takes about four minutes.
"""

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + TIMEOUT_S)]

KEY = "TRIZEXAMPLEEXAMPLE01"
PROVIDERS = {"terraform": {"required_providers": {"aws": {"source": "registry.terraform.io/hashicorp/aws"}}}}


def test_the_manuals_block_applies_changes_and_destroys_tables_in_two_regions(tmp_path):
    try:
        prepare(OPENTOFU, HOME / OPENTOFU.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    (block,) = re.findall(r"(?s)```hcl\n(.*?)```", (ROOT / "docs/using/getting-started.md").read_text())
    (tmp_path / "provider.tf").write_text(block.replace('"any"', f'"{KEY}"'))
    (tmp_path / "versions.tf.json").write_text(json.dumps(PROVIDERS))
    (tmp_path / "users.toml").touch(0o600)
    (tmp_path / "users.toml").write_text(f'[users.root]\nadmin = true\nkeys.{KEY} = "{KEY}"\n')
    for file in SCRIPTS.glob("opentofu*.tf"):
        shutil.copy(file, tmp_path)
    steps = (
        "trizone up --detach --regions us-east-1,eu-west-1 --auth enforce --credentials users.toml",
        "export TF_LOG_PROVIDER=debug TF_LOG_PATH=provider.log",
        # Linux shares the CPU among sessions first, and each of the services has one.
        shlex.join(("setsid", "--wait", "sh", str(SCRIPTS / OPENTOFU.program), str(HOME / OPENTOFU.name / "conda"))),
    )

    ended = isolated("\n".join(steps), tmp_path, timeout=TIMEOUT_S)

    assert ended.returncode == 0, ended.stdout[-3000:] + ended.stderr
    outputs = {name: each["value"] for name, each in json.loads((tmp_path / "outputs.json").read_text()).items()}
    assert outputs == {
        "recovery": True,
        "regions": {"table": "eu-west-1", "stream": "eu-west-1"},
        "replicas": {"pitr": {"recovery": False, "tags": {}}, "tags": {"recovery": True, "tags": {"a": "b"}}},
    }
    called = re.findall(r'http\.url="?(\w+://[^/\s"]+)', (tmp_path / "provider.log").read_text())
    assert set(called) == {"http://127.0.0.1:8000"}
