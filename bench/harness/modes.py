"""Starts a cluster in one of two modes: with the defaults of `trizone up`, or configured as it is deployed on servers.

A deployed cluster has HTTPS, gRPC with mutual TLS between its services, and spread leaders. Its client signs as a user
who is no admin, so that each request is checked against a policy. Its leaders confirm consistent reads, as they would
on separate machines.
"""

import argparse
import json
import secrets
import ssl
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from bench.harness.access import ClientAccess, using_access
from bench.harness.server import started_cluster
from trizone.cluster.security.signing import SigningKey

DEPLOYED = ("--tls", "--auth", "enforce", "--leaders", "spread")
CONFIRMED = ("--set", "consistent_reads=confirm")
MANY_PARTITIONS = 100
ACCESS_KEY = "TRIZBENCHMARKUSER001"
ACTIONS = (
    *("GetItem", "BatchGetItem", "Query", "Scan", "ConditionCheckItem"),
    *("PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem"),
    *("CreateTable", "DescribeTable", "DeleteTable", "CreateBackup", "DescribeBackup"),
)
STATEMENT = {
    "Effect": "Allow",
    "Action": [f"dynamodb:{action}" for action in ACTIONS],
    "Resource": "arn:aws:dynamodb:*:*:table/*",
}


@contextmanager
def deployed_cluster(arguments: Sequence[str], source: Path | None = None) -> Iterator[tuple[str, list[int], Path]]:
    """As `started_cluster`, in the deployed mode. The `arguments` override its flags."""
    key = SigningKey(ACCESS_KEY, secrets.token_hex(20), "us-east-1")
    policy = json.dumps({"Version": "2012-10-17", "Statement": [STATEMENT]})
    with tempfile.TemporaryDirectory(prefix="trizone-bench-keys-") as folder:
        users = Path(folder, "users.toml")
        users.touch(0o600)
        users.write_text(f"[users.bench]\nkeys.{key.access_key} = '{key.secret}'\npolicies.tables = '{policy}'\n")
        flags = [*DEPLOYED, "--credentials", str(users), "--key-file", str(Path(folder, "key"))]
        flags += [*(CONFIRMED if _can_confirm(source) else ()), *arguments]
        with started_cluster(flags, source) as (endpoint, pids, data):
            authority = data / "certs/ca.pem"
            tls = ssl.create_default_context(cafile=authority)
            with using_access(endpoint, ClientAccess(tls, key, authority)):
                yield endpoint, pids, data


def _can_confirm(source: Path | None) -> bool:
    """Return False for a checkout that has only leases, as up to 0.7.0."""
    return source is None or "consistent_reads" in (source / "trizone/cluster/settings.py").read_text()


MODES = {"default": started_cluster, "deployed": deployed_cluster}


def with_partitions(count: int) -> list[str]:
    """Return the flags of `trizone up` that give each new table this many partitions."""
    return ["--set", f"partitions_per_table={count}"]


def add_modes(parser: argparse.ArgumentParser, default: Sequence[str] = tuple(MODES)) -> None:
    """Add the option --modes."""
    text = (
        f"of its own clusters; deployed is {' '.join(DEPLOYED + CONFIRMED)}, with signed requests ({' '.join(default)})"
    )
    parser.add_argument("--modes", nargs="+", choices=MODES, default=list(default), help=text)
