"""The operators' client of a running cluster, under the command line, the console and `trizone.Cluster`."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from trizone.toolkit.client.cluster_client import ClusterClient
    from trizone.toolkit.client.target import Target


def connect(target: Target, variables: Mapping[str, str] | None = None) -> ClusterClient:
    """A client, which calls nothing until it is used. `variables` override the AWS variables in the environment."""
    from trizone.toolkit.client.cluster_client import ClusterClient  # late, so that `trizone --help` is quick

    return ClusterClient(target, variables or {})


def client_for(arguments: Namespace) -> ClusterClient:
    """Return a client of the cluster that a command's options name."""
    from trizone.toolkit.client.target import locate  # late, because a project without Trizone imports `fault_client`

    return connect(locate(arguments))
