"""A plain `trizone up` keeps the settings of the start before, and the catalog keeps the account."""

import pytest

from tests.integration.regions.calls import create
from tests.support.endpoint import connect
from tests.support.launching import finished, running, version_at
from tests.support.waiting import eventually
from trizone.cluster.process import EXIT_CANNOT_START

ACCOUNT = "123456789012"


@pytest.mark.parametrize(
    "commit", [pytest.param("", marks=pytest.mark.extended), pytest.param("edc96e61", marks=pytest.mark.slow)]
)
@pytest.mark.timeout(180)
def test_the_account_and_the_archive_outlast_a_plain_start(tmp_path, commit):
    data, archive = tmp_path / "data", tmp_path / "elsewhere"
    archive.mkdir()
    options = ("--port", "0", "--data", str(data), "--routers", "1")
    settings = (f"--set=account_id={ACCOUNT}", f"--set=archive={archive.as_uri()}")
    command = [*version_at(commit, tmp_path / "old"), "up"] if commit else None
    with running(*options, *settings, command=command) as up:
        name = create(connect(up.endpoint()))
    with running(*options) as up:
        said = up.line_with("remembers")
        assert said.startswith(f"{data} remembers account_id={ACCOUNT}, archive={archive.as_uri()}. --unset")
        assert ACCOUNT in connect(up.endpoint()).describe_table(TableName=name)["Table"]["TableArn"]
        (other := tmp_path / "other.toml").write_text(
            'account_id = "222222222222"\n'
            + "".join(f'{name} = "127.0.0.1:0"\n' for name in ("listen", "own_listen", "metrics_listen"))
        )
        eventually(lambda: b"account/own" in next(data.glob("nodes/*/catalog")).read_bytes(), "it is recorded")
        refused = finished("router", "--config", str(data / "config/router-1.toml"), "--config", str(other))
        assert (refused.returncode, f"set account_id={ACCOUNT}" in refused.stderr) == (EXIT_CANNOT_START, True)
