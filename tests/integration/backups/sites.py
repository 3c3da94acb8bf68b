"""Clusters of `trizone up` that follow each other on one archive."""

import asyncio
import json
from contextlib import contextmanager
from pathlib import Path
from urllib.request import urlopen

import boto3
from msgspec.structs import replace

from tests.integration.backups.calls import put
from tests.simulation.checkers.restores import table_request
from tests.support.launching import running
from tests.support.samples import stacks as samples
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.api.stacks.model import Stack
from trizone.api.stacks.store import unpack
from trizone.cluster.archive.catalog_copy import copy_of
from trizone.cluster.archive.keys import unlock_with
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.stack_rows import stack_rows
from trizone.operator_tools.backup.copies import latest_state, open_archive
from trizone.operator_tools.backup.rows import RelayedRows
from trizone.operator_tools.backup.stacks import read_stacks
from trizone.toolkit.client import connect


def client_at(endpoint, region="us-east-1", service="dynamodb"):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client(service, endpoint_url=endpoint, region_name=region, **keys)


class Site:
    """Clusters that share the archive in a folder."""

    def __init__(self, folder, capsys):
        self.folder, self.archive, self._capsys = folder, folder / "archive", capsys
        self.target = ()

    @contextmanager
    def cluster(self, name, *more, command=None):
        data = ("--data", str(self.folder / name))
        with running("--port", "0", *data, *more, "--set", f"archive={self.archive.as_uri()}", command=command) as up:
            self.endpoint, self.target = up.endpoint(), data
            self.region = more[more.index("--region") + 1] if "--region" in more else "us-east-1"
            yield self.client()
        self.target = ()

    def client(self, service="dynamodb"):
        return client_at(self.endpoint, self.region, service)

    def client_in(self, name, region):
        return client_at(json.loads((self.folder / name / region / "run.json").read_text())["endpoint"], region)

    def metrics(self, role):
        """The page of the running cluster's only process of this role."""
        processes = json.loads(Path(self.target[1], "run.json").read_text())["processes"]
        (address,) = [each["metrics"] for each in processes if each["role"] == role]
        with urlopen(f"http://{address}/metrics", timeout=30) as page:
            return page.read().decode()

    def await_latest_state(self):
        """Wait until the archive has the running cluster's present tables, mappings and stacks. Return its history."""

        async def current_root():
            client = connect(Path(self.target[1]))
            with open_archive(settings := client.router_settings) as store:
                async with client.admin() as admin:
                    rows = RelayedRows(admin, await admin.topology())
                    live = {each.name: unpack(each.body, Stack) async for each in stack_rows(rows)}
                wanted = copy_of(rows.topology, 0)
                if (copy := (await latest_state(store, wanted.root)).copy) is None:
                    return ""
                stacks, _ = await read_stacks(store, copy, unlock_with(settings, SystemClock(), SystemRandom()))
            has_catalog = replace(copy, time=0, region="", stacks=(), version=wanted.version) == wanted
            return has_catalog and {each.name: each for each in stacks} == live and wanted.root

        return eventually(lambda: asyncio.run(current_root()))

    def command(self, *words, code=0, alone=False):
        ended, shown = main([*map(str, words), *(() if alone else self.target)]), self._capsys.readouterr()
        assert ended == code, shown
        return shown.out if "--json" in words else shown.out + shown.err

    def verdicts(self, *words, code):
        report = json.loads(
            self.command("archive", "verify", "--json", "--archive", self.archive, *words, code=code, alone=True)
        )
        return {each["kind"]: each["restorable"] for each in report["entries"]}, report["damage"]


class LockingSite(Site):
    """Its clusters are encrypted, and the table "carts" has a key of its own."""

    def cluster(self, name, *more, command=None):
        keys = "--encrypt", "--encryption-key-file", str(self.folder / "keys"), "--set", "key_check_interval=0.2"
        return super().cluster(name, "--routers=1", *keys, *more, command=command)

    def add_tables(self):
        client = self.client()
        self.command("key", "create", "carts")
        own_key = {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": "alias/carts"}
        client.create_table(**table_request("carts"), SSESpecification=own_key)
        client.create_table(**table_request("orders"))
        for table in ("carts", "orders"):
            put(client, table, a=1)

    def set_key(self, *, enabled):
        self.command("key", "enable" if enabled else "disable", "carts")
        eventually(
            lambda: (self.client().describe_table(TableName="carts")["Table"]["TableStatus"] == "ACTIVE") == enabled
        )


class StackSite(Site):
    def deploy(self, name, *words, sections=None, code=0, **resources):
        """Without resources, deploy the same template again."""
        if resources:
            (self.folder / f"{name}.json").write_text(samples.template(sections, **resources))
        return self.command("stack", "deploy", self.folder / f"{name}.json", *words, code=code)

    def restore(self, *words, code=0):
        """The entries by kind and name."""
        entries = json.loads(self.command("cluster", "restore", *words, "--json", code=code))["entries"]
        return {(each["kind"], each["name"].split()[0]): each for each in entries}

    def stack(self, name):
        found = self.client("cloudformation").describe_stacks(StackName=name)["Stacks"][0]
        return found | {each["OutputKey"]: each["OutputValue"] for each in found.get("Outputs", ())}

    def mappings(self):
        return self.client("lambda").list_event_source_mappings()["EventSourceMappings"]

    def stream(self, table="orders"):
        return self.client().describe_table(TableName=table)["Table"]["LatestStreamArn"]
