"""The clients with which the command line, the console and `trizone.Cluster` call a running cluster.

Start with `cluster_client`, which reaches a whole cluster, and `target`, which says how users name one. `dynamo_client`
speaks DynamoDB's API; `router_client` extends it for Trizone, and `endpoint_client` for any other server.
`status_model` computes what `trizone status` shows. Most other modules serve one feature, such as stacks or users.
"""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from trizone.toolkit.client.cluster_client import ClusterClient
    from trizone.toolkit.client.target import Target


def connect(target: Target, variables: Mapping[str, str] | None = None) -> ClusterClient:
    """Return a client, which calls nothing until it is used. `variables` override the environment's AWS variables."""
    from trizone.toolkit.client.cluster_client import ClusterClient  # late, so that `trizone --help` is quick

    return ClusterClient(target, variables or {})


def client_for(arguments: Namespace) -> ClusterClient:
    """Return a client of the cluster that a command's options name."""
    from trizone.toolkit.client.target import locate  # late, because a project without Trizone imports `fault_client`

    return connect(locate(arguments))
