"""Restores a cluster's users, with their access keys and policies.

Secret keys are encrypted with a cluster's key file, so they are encrypted again for the new cluster. A restored table
gets a new stream, so the stream ARNs in policies are translated.

A stream's *label* is the timestamp that ends its ARN. `translation.labels` maps (table name, former label) to the new
label. `listing` collects the outcomes and warnings that the restore reports.
"""

from collections.abc import Collection
from pathlib import Path

from msgspec.structs import replace

from trizone.api.tables.attachments import stream_owner
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.runtime.file_kinds import is_file
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.security.secrets import SecretError, read_keyring
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.access.user import User, encode_user
from trizone.errors import CommandError
from trizone.operator_tools.backup.identifiers import Translation, streams_in
from trizone.operator_tools.backup.listing import RestoreListing
from trizone.toolkit.client.users import key_file_of, keyring_at


def reencrypted(
    users: tuple[User, ...],
    settings: RouterSettings,
    key_file: Path | None,
    listing: RestoreListing,
    *,
    without_keys: bool,
) -> list[User]:
    """Return the users with their secrets under this cluster's key. `key_file` is the former cluster's."""
    if without_keys or not any(user.keys for user in users):
        if key_file is not None and not is_file(key_file):
            listing.warn(f"there is no key file {key_file}; it is not needed, because no user has an access key")
        return [replace(user, keys=()) for user in users]
    if key_file is None:
        raise CommandError(
            "The users' secret keys are encrypted: name the former cluster's key file with --key-file, or restore the "
            "users --without-keys."
        )
    random = SystemRandom()
    try:
        old = read_keyring(key_file)
        secrets = {key.id: old.decrypt(key.secret, key.id) for user in users for key in user.keys}
    except SecretError as error:
        raise CommandError(str(error)) from None
    new = keyring_at(key_file_of(settings, None), random)
    restored = []
    for user in users:
        keys = tuple(replace(key, secret=new.encrypt(secrets[key.id], key.id, random)) for key in user.keys)
        restored.append(replace(user, keys=keys))
    return restored


async def add_users(
    admin: AdminConnection,
    users: list[User],
    translation: Translation,
    pending: Collection[str],
    listing: RestoreListing,
) -> None:
    """Add the users that the cluster lacks, with policies that name the new streams instead of the former ones.

    `pending` names the tables that are not restored yet. An interrupted run may have added users whose policies name
    streams that it never created for those tables. Such policies are corrected.
    """
    topology = await admin.topology()
    labels = {name: label for (name, _), label in translation.labels.items() if name in pending}
    for user in users:
        if (stored := topology.users.get(user.id)) is None:
            await _put(admin, _translated(user, translation), version=0)  # 0: the user must not exist yet
        elif stored.user.created != user.created:  # another user of that name, not one from an earlier run
            listing.add("user", user.name, "kept", "not restored, because this cluster has its own")
        else:
            corrected = _without_lost_streams(stored.user, labels, topology, translation)
            if corrected != stored.user:
                await _put(admin, corrected, stored.version)


def _without_lost_streams(user: User, labels: dict[str, str], topology: Topology, translation: Translation) -> User:
    """Return the user with each stream that does not exist replaced by its table's new one, which `labels` has."""
    lost = {}
    for policy in user.policies.values():
        for table, label in streams_in(policy):
            if table in labels and stream_owner(topology, table, label) is None:
                lost[table, label] = labels[table]
    return _translated(user, Translation(translation.former, translation.present, lost))


def _translated(user: User, translation: Translation) -> User:
    return replace(user, policies={name: translation.apply_to_streams(each) for name, each in user.policies.items()})


async def _put(admin: AdminConnection, user: User, version: int) -> None:
    request = admin_pb2.UserRequest(
        cluster_id=admin.cluster_id, name=user.name, definition=encode_user(user), user_version=version
    )
    raise_for_error(await admin.call("Admin/PutUser", request, admin_pb2.UserReply))
