"""The profiles that a test run gets in place of the user's."""

import os
from pathlib import Path

import boto3
import pytest

from trizone.toolkit.local.dummy_profiles import masked_credentials

CONFIG = """
[default]
region = us-west-1
[profile work]
region = eu-west-2
credential_process = private
services = local
[services local]
s3 =
  endpoint_url = http://127.0.0.1:9
[sso-session private]
sso_start_url = private
"""
CREDENTIALS = "[keys]\naws_access_key_id = private\naws_secret_access_key = private\nregion = eu-north-1\n"


def masked(folder, config, **variables):
    (folder / "config").write_text(config)
    (folder / "credentials").write_text(CREDENTIALS)
    files = {"AWS_CONFIG_FILE": f"{folder}/config", "AWS_SHARED_CREDENTIALS_FILE": f"{folder}/credentials"}
    return masked_credentials(folder, files | variables)


def test_profiles_keep_their_names_regions_and_endpoints_but_no_key(tmp_path, monkeypatch):
    variables = masked(tmp_path, CONFIG, AWS_PROFILE="work")
    monkeypatch.setattr(os, "environ", variables)
    for profile, region in ((None, "eu-west-2"), ("work", "eu-west-2"), ("keys", "eu-north-1")):
        session = boto3.Session(profile_name=profile)
        assert (session.region_name, session.get_credentials().secret_key) == (region, "any")
    assert boto3.Session().client("s3").meta.endpoint_url == "http://127.0.0.1:9"
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        assert "private" not in Path(variables[name]).read_text()


@pytest.mark.parametrize(
    "config", ["no section", "[default]\nregion = a\nno value\n", "[profile]\n[profile DEFAULT]\n"]
)
def test_a_malformed_file_does_not_stop_a_run(tmp_path, config):
    assert "[profile keys]" in Path(masked(tmp_path, config)["AWS_CONFIG_FILE"]).read_text()
