"""Reads and updates the users in a running cluster's catalog, and encrypts their secrets."""

from __future__ import annotations

import base64
import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.security.secrets import Keyring, SecretError, Session, make_key_file, read_keyring, session_token
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import unavailable
from trizone.dynamo.user import AccessKey, User, encode_user, user_not_found
from trizone.errors import SetupError
from trizone.router.admin.commands import AdminConnection

TRIES = 5
KEY_ID_BYTES = 10
SECRET_BYTES = 30
KEY_VARIABLE = "TRIZONE_KEY_FILE"


@dataclass(frozen=True)
class NewKey:
    """An access key as it is shown, once. `token` and `expires` (seconds since the epoch) are a session's."""

    access_key: str
    secret: str
    token: str = ""
    expires: int = 0


def default_key_file(cluster_id: str) -> Path:
    """The default key file: in the user's configuration folder, so that it is never in a data directory."""
    home = os.environ.get("XDG_CONFIG_HOME") or "~/.config"
    return Path(home).expanduser() / "trizone" / f"{cluster_id}.key"


def key_file_of(settings: RouterSettings, given: Path | None) -> Path:
    """The cluster's key file: the one given, the settings', the environment's, or the default."""
    named = str(given or "") or settings.key_file or os.environ.get(KEY_VARIABLE, "")
    return Path(named) if named else default_key_file(settings.cluster_id)


def keyring_at(path: Path, random: RandomSource) -> Keyring:
    """The keys in the file, which is made if there is none. Raises SetupError."""
    try:
        if not path.exists():
            make_key_file(path, random)
        return read_keyring(path)
    except SecretError as error:
        raise SetupError(str(error)) from None


async def all_users(admin: AdminConnection) -> dict[str, User]:
    """The users by name. This and the other calls raise ApiError."""
    return {record.user.name: record.user for record in (await admin.topology()).users.values()}


async def create_user(admin: AdminConnection, user: User) -> None:
    """Create a user."""
    await _call(admin, "Admin/PutUser", admin_pb2.UserRequest(name=user.name, definition=encode_user(user)))


async def change_user(admin: AdminConnection, name: str, change: Callable[[User], User]) -> None:
    """Apply `change` to the user. Retries after a concurrent update."""
    for _ in range(TRIES):
        known = next((each for each in (await admin.topology()).users.values() if each.user.name == name), None)
        if known is None:
            raise user_not_found(name)
        request = admin_pb2.UserRequest(
            name=name, definition=encode_user(change(known.user)), user_version=known.version
        )
        if await _call(admin, "Admin/PutUser", request):
            return
    raise unavailable(f"The user {name} is being changed by others; try again.")


async def delete_user(admin: AdminConnection, name: str) -> None:
    """Delete the user with its keys and policies."""
    await _call(admin, "Admin/DeleteUser", admin_pb2.UserRequest(name=name))


async def _call(admin: AdminConnection, method: str, request: admin_pb2.UserRequest) -> bool:
    """Returns True on success, and False if the record changed concurrently."""
    request.cluster_id = admin.cluster_id
    try:
        raise_for_error(await admin.call(method, request, admin_pb2.UserReply, "users cannot be changed now"))
    except Conflict:
        return False
    return True


# --- credentials ---


def new_key(keyring: Keyring, random: RandomSource, now: float) -> tuple[NewKey, AccessKey]:
    """A new access key, in clear for display and encrypted for the catalog."""
    access_key = "TRIZ" + base64.b32encode(random.bytes(KEY_ID_BYTES)).decode()
    secret = base64.b64encode(random.bytes(SECRET_BYTES)).decode()
    encrypted = keyring.encrypt(secret.encode(), access_key, random)
    return NewKey(access_key, secret), AccessKey(access_key, encrypted, round(now, 3))


def new_session(user: str, seconds: int, keyring: Keyring, random: RandomSource, now: float) -> NewKey:
    """Temporary credentials of a user."""
    access_key = "TZST" + base64.b32encode(random.bytes(KEY_ID_BYTES)).decode()
    secret = base64.b64encode(random.bytes(SECRET_BYTES)).decode()
    expires = int(now) + seconds
    token = session_token(Session(user, secret.encode(), expires), access_key, keyring, random)
    return NewKey(access_key, secret, token, expires)
