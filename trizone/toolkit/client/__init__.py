"""The clients with which the command line, the console and `trizone.Cluster` call a running cluster.

Start with `target`, which says how users name a cluster. `located_cluster` reads its files, `cluster_routers` adds
HTTP, and `cluster_client` all calls of an operator. `dynamo_client` speaks DynamoDB's API; `router_client` extends it
for Trizone, and `endpoint_client` for any other server. `status_model` computes what `trizone status` shows. Most other
modules serve one feature, such as stacks or users.

Imports take most of a command's time. So a command asks for the smallest client that does its job, and the functions
here import only that one. A project without Trizone also imports this package, for `fault_client`.
"""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from trizone.toolkit.client.cluster_client import ClusterClient
    from trizone.toolkit.client.cluster_routers import ClusterRouters
    from trizone.toolkit.client.target import Target


def connect(target: Target, variables: Mapping[str, str] | None = None) -> ClusterClient:
    """Return a client, which calls nothing until it is used. `variables` override the environment's AWS variables."""
    from trizone.toolkit.client.cluster_client import ClusterClient

    return ClusterClient(target, variables or {})


def client_for(arguments: Namespace) -> ClusterClient:
    """Return an operator's client of the cluster that a command's options name."""
    from trizone.toolkit.client.target import locate

    return connect(locate(arguments))


def routers_of(target: Target, variables: Mapping[str, str] | None = None) -> ClusterRouters:
    """Return the part of `connect`'s client that only sends HTTP. It needs neither gRPC nor protobuf."""
    from trizone.toolkit.client.cluster_routers import ClusterRouters

    return ClusterRouters(target, variables or {})
