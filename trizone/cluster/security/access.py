"""Authentication and authorization between processes. Pure.

There are two mechanisms. The **join token** is the cluster's secret: every call carries a keyed digest of its method.
That stops an attacker who can reach the network, but not one who can read the traffic. With **mutual TLS**, a
certificate proves a process's role and cluster by the alternative name ROLE.CLUSTER.trizone.internal. The server checks
the caller's role on each call. The caller checks that the server has the role that serves the method, so a storage node
cannot impersonate auto-admin.
"""

import hashlib
import hmac
import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

ROUTER: Final = "router"
STORAGE_NODE: Final = "storagenode"
AUTO_ADMIN: Final = "autoadmin"
REPLICATOR: Final = "replicator"
OPERATOR: Final = "operator"
"""The role of the command line."""
ROLES = (ROUTER, STORAGE_NODE, AUTO_ADMIN, REPLICATOR, OPERATOR)

DOMAIN = "trizone.internal"
CLUSTER_ID = re.compile(r"^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$")
"""A cluster id that is valid in a certificate: one label of a host name (RFC 1123)."""
REGIONS = "Regions/"
"""The service for calls between replicators of different regions, whose cluster ids differ."""
REGIONS_NAME = f"{REPLICATOR}.regions.{DOMAIN}"
"""A replicator's second certificate name, which other regions verify."""
PROOF_KEY = "trizone-join-proof"
"""The metadata that carries the proof of the join token."""

_ASKING = frozenset({ROUTER, STORAGE_NODE, AUTO_ADMIN, REPLICATOR, OPERATOR})
_CONTROL = frozenset({ROUTER, REPLICATOR, AUTO_ADMIN, OPERATOR})

# Allowed callers and servers, by method or by "Service/". Unlisted methods are denied.
CALLERS: Mapping[str, frozenset[str]] = {
    "Storage/": frozenset({ROUTER, STORAGE_NODE, REPLICATOR, AUTO_ADMIN}),
    "Peer/": frozenset({STORAGE_NODE}),
    "Node/Session": frozenset({STORAGE_NODE}),
    "Node/Describe": frozenset({ROUTER, OPERATOR}),
    "Node/DiskUse": frozenset({ROUTER, OPERATOR}),
    "Node/AcceptLoss": frozenset({OPERATOR}),
    "Node/": _ASKING,
    "Admin/PutUser": frozenset({AUTO_ADMIN, OPERATOR}),
    "Admin/DeleteUser": frozenset({AUTO_ADMIN, OPERATOR}),
    "Admin/Split": frozenset({OPERATOR}),
    "Admin/Recover": frozenset({OPERATOR}),
    "Admin/AcceptLoss": frozenset({OPERATOR}),
    "Admin/Rows": frozenset({OPERATOR}),
    "Admin/RollCall": frozenset({STORAGE_NODE, AUTO_ADMIN}),
    "Admin/Probe": frozenset({STORAGE_NODE, AUTO_ADMIN}),
    "Admin/Claim": frozenset({STORAGE_NODE}),
    "Admin/Runs": frozenset({STORAGE_NODE, AUTO_ADMIN, REPLICATOR}),
    "Admin/Usage": frozenset({STORAGE_NODE}),
    "Admin/Describe": frozenset({ROUTER, OPERATOR}),
    "Admin/": _CONTROL,
    "Faults/Watch": frozenset({ROUTER, STORAGE_NODE, REPLICATOR, AUTO_ADMIN}),
    "Faults/Command": frozenset({ROUTER}),
    "Member/": frozenset({AUTO_ADMIN}),
    "Replicator/Describe": frozenset({ROUTER, OPERATOR}),
    "Replicator/": frozenset({ROUTER}),
    "Regions/Status": frozenset({OPERATOR}),
    "Regions/Compare": frozenset({OPERATOR}),
    "Regions/AcceptLoss": frozenset({OPERATOR}),
    "Regions/Repair": frozenset({OPERATOR}),
    "Regions/": frozenset({REPLICATOR}),
}
SERVERS: Mapping[str, str] = {
    "Storage/": STORAGE_NODE,
    "Peer/": STORAGE_NODE,
    "Node/Session": AUTO_ADMIN,
    "Node/": STORAGE_NODE,
    "Admin/": AUTO_ADMIN,
    "Faults/": AUTO_ADMIN,
    "Member/": AUTO_ADMIN,
    "Replicator/": REPLICATOR,
    "Regions/": REPLICATOR,
}


def _service(method: str) -> str:
    return method.partition("/")[0] + "/"


def may_call(role: str, method: str) -> bool:
    """Whether processes of this role may call the method."""
    return role in (CALLERS.get(method) or CALLERS.get(_service(method)) or ())


@lru_cache(maxsize=256)
def server_role(method: str) -> str | None:
    """The role that serves a method; None if there is no such method."""
    return SERVERS.get(method) or SERVERS.get(_service(method))


def internal_name(role: str, cluster_id: str) -> str:
    """The name in the certificate of a process of this role."""
    return f"{role}.{cluster_id}.{DOMAIN}"


def server_name(method: str, cluster_id: str) -> str:
    """The certificate name that the server of a method must have."""
    if method.startswith(REGIONS):
        return REGIONS_NAME
    return internal_name(server_role(method) or "nobody", cluster_id)


def roles_named(names: Iterable[str], cluster_id: str, method: str) -> frozenset[str]:
    """The roles that a certificate with these alternative names proves to the server of a method in this cluster."""
    present = set(names)
    roles = {role for role in ROLES if internal_name(role, cluster_id) in present}
    if method.startswith(REGIONS) and REGIONS_NAME in present:
        roles.add(REPLICATOR)
    return frozenset(roles)


@lru_cache(maxsize=1_024)
def proof(token: str, method: str) -> str:
    """The proof of the join token that a caller sends with this method."""
    key = hashlib.blake2b(token.encode(), digest_size=32).digest()
    return hashlib.blake2b(method.encode(), key=key, digest_size=32).hexdigest()


def proves(given: object, token: str, method: str) -> bool:
    """Whether a caller's proof is valid. Compares in constant time."""
    text = given if isinstance(given, str) else ""
    return hmac.compare_digest(text.encode("utf-8", "replace"), proof(token, method).encode())
