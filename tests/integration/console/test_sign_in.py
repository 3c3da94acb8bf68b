"""The console of a cluster with `auth = enforce` and TLS."""

import asyncio
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from playwright.sync_api import expect

from bench.harness.browser import ANNOUNCEMENT, running_console, visit
from tests.integration.console.user import fill, press, submit, upload
from tests.support.launching import running
from trizone.console.model import cluster_forms
from trizone.console.operations import perform
from trizone.console.session import ConsoleSession
from trizone.errors import AccessError, CommandError
from trizone.operator_tools.backup.backup import list_backups
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.discovery import find_directory

ADMIN, READER, SECRET = "TRIZEXAMPLEEXAMPLE01", "TRIZEXAMPLEEXAMPLE02", "a-secret-for-this-test"
POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "dynamodb:List*", "Resource": "*"}]}
USERS = f"""
[users.root]
admin = true
keys = {{ {ADMIN} = "{SECRET}" }}
[users.reader]
keys = {{ {READER} = "{SECRET}" }}
policies = {{ lists = '{json.dumps(POLICY)}' }}
"""


@pytest.fixture(scope="module")
def addresses(tmp_path_factory):
    users = tmp_path_factory.mktemp("users") / "users.toml"
    users.write_text(USERS)
    users.chmod(0o600)
    options = ("--port", "0", "--ephemeral", "--console", "--tls", "--auth", "enforce", "--region", "eu-west-1")
    with running(*options, "--credentials", str(users)) as up:
        yield up.endpoint(), up.line_with(ANNOUNCEMENT).removeprefix(ANNOUNCEMENT).partition("/enter")[0]


@pytest.mark.slow
def test_a_user_signs_in_and_has_only_their_own_rights(page, addresses):
    visit(page, addresses[1])
    fill(page, "Access key ID", "")
    page.keyboard.insert_text("é" + "x" * 1_100_000)  # more than one message to the server holds
    press(page, "Sign in")
    expect(page.get_by_role("alert")).to_have_text("Access key ID cannot contain 'é'.")
    fill(page, "Access key ID", READER)
    fill(page, "Secret access key", "wrong")
    press(page, "Sign in")
    expect(page.get_by_role("alert")).to_contain_text("signature")
    fill(page, "Secret access key", SECRET)
    press(page, "Sign in")
    expect(page.get_by_role("alert")).to_contain_text("Only admins")
    visit(page, f"{addresses[1]}/tables")
    expect(page.locator("h1 + .badge")).to_be_visible()
    press(page, "Sign out")
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()


@pytest.mark.slow
def test_only_an_admin_creates_and_deletes_cluster_backups(addresses, monkeypatch):
    def submit_as(key, form, *values):
        session = ConsoleSession(parse_endpoint(addresses[0]), "eu-west-1", (key, SECRET, ""))
        with closing(session), ThreadPoolExecutor(1) as thread:  # Playwright has this thread's event loop
            thread.submit(asyncio.run, perform(session, form.build(*values))).result()

    def names():
        with ThreadPoolExecutor(1) as thread:
            entries = thread.submit(asyncio.run, list_backups(connect(data))).result()
        return [each.name for each in entries if not each.is_latest]

    endpoint = parse_endpoint(addresses[0])
    data = find_directory(endpoint.host, endpoint.port)
    monkeypatch.setenv("AWS_CA_BUNDLE", str(data / "certs/ca.pem"))
    create, delete = cluster_forms.create_cluster_backup(), cluster_forms.delete_cluster_backup("nightly")
    with pytest.raises(AccessError):
        submit_as(READER, create, "nightly")
    with pytest.raises(CommandError, match="name is a letter or digit"):
        submit_as(ADMIN, create, "../nightly")
    assert names() == []
    submit_as(ADMIN, create, "nightly")
    with pytest.raises(AccessError):
        submit_as(READER, delete)
    assert names() == ["nightly"]
    submit_as(ADMIN, delete)
    assert names() == []


@pytest.mark.slow
def test_a_user_who_is_no_admin_gets_no_faults_and_no_cluster_backups(page, addresses):
    visit(page, f"{addresses[1]}/faults")
    fill(page, "Access key ID", READER)
    fill(page, "Secret access key", SECRET)
    press(page, "Sign in")
    expect(page.get_by_role("alert")).to_contain_text("Only admins")
    visit(page, f"{addresses[1]}/backups")
    expect(page.get_by_text("Only admins see and create cluster backups.")).to_be_visible()
    expect(page.get_by_role("button", name="Back up the cluster")).to_be_disabled()


@pytest.mark.slow
def test_only_the_printed_link_uses_the_credentials_of_the_environment(page, addresses, tmp_path):
    environment = os.environ | {"AWS_ACCESS_KEY_ID": ADMIN, "AWS_SECRET_ACCESS_KEY": SECRET}
    environment["AWS_EC2_METADATA_DISABLED"] = "true"
    with running_console(addresses[0], environment) as (link, _):
        url = link.partition("/enter")[0]
        visit(page, link + "wrong")
        expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
        visit(page, link)
        expect(page.get_by_role("button", name="Kill")).to_have_count(3)
        visit(page, f"{url}/tables")
        submit(page, "Create table", {"Table name": "signed", "Partition key": "pk"})
        expect(page.get_by_role("row", name="signed")).to_contain_text("active")
        visit(page, f"{url}/tables/signed")
        page.get_by_text("Equivalent code").click()
        press(page, "boto3")
        expect(page.locator("pre")).to_contain_text("import boto3")
        code = page.locator("pre").text_content()
        (path := tmp_path / "items.json").write_text('[{"pk": "imported"}]')
        expect(upload(page, path)).to_contain_text("Imported 1 row")
        assert SECRET not in page.content()
        assert b"imported" in subprocess.check_output([sys.executable, "-c", code], env=environment)
        page.goto("about:blank")
