"""`trizone table backfill` needs only the public API, so it works on moto's server."""

import boto3
import pytest

from tests.clients.environments import INSTALL_SECONDS_MAX, NotHereError
from tests.clients.servers import moto
from tests.support.launching import finished
from tests.support.samples.backfills import CENTS, in_cents, numbers_in, priced_table

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + 120)]


@pytest.fixture
def url():
    try:
        with moto() as url:
            yield url
    except NotHereError as reason:
        pytest.skip(str(reason))


def test_a_function_and_a_template(url, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    client = boto3.client("dynamodb", "eu-west-1", endpoint_url=url, aws_access_key_id="a", aws_secret_access_key="a")
    table = priced_table(client, 300)
    (tmp_path / "cents.py").write_text(CENTS)
    command = (
        "table",
        "backfill",
        table,
        "--overwrite",
        "--endpoint",
        url,
        "--region",
        "eu-west-1",
        "--write-units",
        "500",
    )
    function = ("--transform", f"{tmp_path}/cents.py:convert")
    for options, text in (
        ((*function, "--dry-run"), "Read all 300 items: 300 to change"),
        (function, "300 changed; 300 write units"),
        (function, "0 changed, 300 left"),
        (("--set", "copy={price}"), "300 changed"),
    ):
        done = finished(*command, *options, "--checkpoint", str(tmp_path / "c.json"))
        replaces = text.startswith(("Read", "300 changed;"))
        assert (done.returncode, done.stderr.count("\n"), "values of 'price'" in done.stderr) == (0, replaces, replaces)
        assert text in done.stdout
    assert numbers_in(client, table) == numbers_in(client, table, "copy") == in_cents(300)
