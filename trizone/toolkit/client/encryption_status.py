"""Derives the state of encryption at rest from the answers of a cluster's processes. No I/O."""

from collections.abc import Mapping, Sequence

import msgspec

from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.encryption.key_hiding import KeyHiding
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.wire import admin_pb2, node_pb2
from trizone.dynamo.table import Table


class EncryptionStatus(msgspec.Struct, frozen=True):
    """The state of encryption at rest.

    `plain_nodes` hold unencrypted data, and `silent_nodes`, which include auto-admins, may. `locked` says, by table,
    why its key is refused.
    """

    plain_nodes: tuple[str, ...]
    silent_nodes: tuple[str, ...]
    locked: dict[str, str]
    problem: str
    """Why the key service cannot be used."""
    plain_in_archive: tuple[str, ...] = ()
    """The tables whose recovery window, backups or retired objects may be unencrypted."""
    has_begun: bool = True
    """Whether any table has keys."""
    readable_keys: tuple[str, ...] = ()
    """The storage nodes and members of auto-admin whose disks show the keys of items, and that are not hiding them."""
    exposed: tuple[str, ...] = ()
    """Those of them that need another volume, or the setting `volume_is_encrypted`."""
    without_folder_key: tuple[str, ...] = ()
    """Those of them whose folder gets no key, although no upgrade is under way."""


def encryption_status(
    tables: Sequence[Table],
    reports: Sequence[node_pb2.Report],
    members: Mapping[str, admin_pb2.StatusReply],
    silent_nodes: tuple[str, ...],
    feature_level: int,
) -> EncryptionStatus | None:
    """Return the status, or None if the cluster neither encrypts nor tries to. `members` are those that answer."""
    leader = next((member for member in members.values() if member.member.serving), admin_pb2.StatusReply())
    states = {report.node.name: report.key_hiding for report in reports}
    states |= {f"auto-admin {address}": member.key_hiding for address, member in members.items()}

    def those(*wanted: KeyHiding) -> set[str]:
        return {name for name, state in states.items() if state in wanted}

    has_begun = any(table.encryption for table in tables)
    if not (has_begun or leader.key_problem or those(KeyHiding.EXPOSED)):
        return None
    plain = {report.node.name for report in reports if not report.encrypted} | those(KeyHiding.MOVING)
    return EncryptionStatus(
        plain_nodes=tuple(sorted(plain)),
        silent_nodes=silent_nodes,
        locked=_locked(tables),
        problem=leader.key_problem,
        plain_in_archive=tuple(leader.archive.plain_tables),
        has_begun=has_begun,
        readable_keys=tuple(sorted(states.keys() - those(KeyHiding.HIDDEN, KeyHiding.MOVING))),
        exposed=tuple(sorted(those(KeyHiding.EXPOSED))),
        without_folder_key=tuple(sorted(those(KeyHiding.WAITING))) if feature_level >= SUPPORTED_LEVEL else (),
    )


def table_encryption(table: Table, status: EncryptionStatus | None) -> str:
    """Return the word for a table's encryption. It is "on" only if every node says that it hides values and keys."""
    if status is None or not table.encryption:
        return "off"
    if table.key_refusal:
        return "locked"
    if status.plain_nodes:
        return "encrypting"
    if status.readable_keys:
        return "values-only"
    return "unconfirmed" if status.silent_nodes else "on"


def _locked(tables: Sequence[Table]) -> dict[str, str]:
    """Return, by the name of each locked table, why its key is refused."""
    return {
        table.name or f"{INTERNAL_NAME} {table.internal}": table.key_refusal.message
        for table in tables
        if table.key_refusal and (table.name or table.internal)
    }
