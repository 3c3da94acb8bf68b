"""Reads and updates the users in a running cluster's catalog, and encrypts their secrets."""

import base64
import os
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.clients.admin import raise_for_error
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import RandomSource, SystemRandom
from trizone.cluster.security.secrets import Keyring, SecretError, Session, make_key_file, read_keyring, session_token
from trizone.cluster.settings import RouterSettings
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.access.user import AccessKey, User, encode_user, user_not_found
from trizone.errors import RefusedError, SetupError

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
    """Return the default key file: in the user's configuration folder, so that it is never in a data directory."""
    home = os.environ.get("XDG_CONFIG_HOME") or "~/.config"
    return Path(home).expanduser() / "trizone" / f"{cluster_id}.key"


def key_file_of(settings: RouterSettings, given: Path | None) -> Path:
    """Return the cluster's key file: the one given, the settings', the environment's, or the default."""
    named = str(given or "") or settings.key_file or os.environ.get(KEY_VARIABLE, "")
    return Path(named) if named else default_key_file(settings.cluster_id)


def keyring_at(path: Path, random: RandomSource) -> Keyring:
    """Return the keys in the file, which is made if there is none. Raises SetupError."""
    try:
        if not exists(path):
            make_key_file(path, random)
        return read_keyring(path)
    except SecretError as error:
        raise SetupError(str(error)) from None


def random_credentials(prefix: str, random: RandomSource) -> tuple[str, str]:
    """Return a new access key and its secret."""
    access_key = prefix + base64.b32encode(random.bytes(KEY_ID_BYTES)).decode()
    return access_key, base64.b64encode(random.bytes(SECRET_BYTES)).decode()


@dataclass(frozen=True)
class UsersClient:
    """A cluster's users. Its methods block, and raise ClientError."""

    with_admin: Callable[[Callable[[AdminConnection], Awaitable[Any]]], Any]
    """Runs a coroutine function with a connection to auto-admin, and returns its result."""
    key_file: Path
    """The file whose key encrypts the users' secrets."""

    def all(self) -> dict[str, User]:
        """Return the users by name."""
        return {each.user.name: each.user for each in self.with_admin(AdminConnection.topology).users.values()}

    def create(self, user: User) -> None:
        """Create a user."""
        self.with_admin(lambda admin: _call(admin, "Admin/PutUser", user.name, definition=encode_user(user)))

    def change(self, name: str, change: Callable[[User], User]) -> None:
        """Apply `change` to the user. Retries after a concurrent update."""

        async def attempt(admin: AdminConnection) -> bool:
            for known in (await admin.topology()).users.values():
                if known.user.name == name:
                    changed = encode_user(change(known.user))
                    return await _call(admin, "Admin/PutUser", name, definition=changed, user_version=known.version)
            raise user_not_found(name)

        if not any(self.with_admin(attempt) for _ in range(TRIES)):
            raise RefusedError(f"The user {name} is being changed by others; try again.")

    def delete(self, name: str) -> None:
        """Delete the user with its keys and policies."""
        self.with_admin(lambda admin: _call(admin, "Admin/DeleteUser", name))

    def new_key(self) -> tuple[NewKey, AccessKey]:
        """Return a new access key, in clear for display and encrypted for the catalog."""
        random = SystemRandom()
        access_key, secret = random_credentials("TRIZ", random)
        encrypted = keyring_at(self.key_file, random).encrypt(secret.encode(), access_key, random)
        return NewKey(access_key, secret), AccessKey(access_key, encrypted, round(time.time(), 3))

    def new_session(self, name: str, seconds: int) -> NewKey:
        """Return temporary credentials of a user, which expire after `seconds`."""
        random = SystemRandom()
        keyring = keyring_at(self.key_file, random)
        if (user := self.all().get(name)) is None:
            raise RefusedError(f"There is no user {name}.")
        access_key, secret = random_credentials("TZST", random)
        expires = int(time.time()) + seconds
        token = session_token(Session(name, secret.encode(), expires, user.created), access_key, keyring, random)
        return NewKey(access_key, secret, token, expires)


async def _call(admin: AdminConnection, method: str, name: str, **fields: Any) -> bool:
    """Send auto-admin a change of a user. Return False if the record changed concurrently. Raises ApiError."""
    request = admin_pb2.UserRequest(cluster_id=admin.cluster_id, name=name, **fields)
    reply = await admin.call(method, request, admin_pb2.UserReply, "users cannot be changed now")
    if reply.error_type != Conflict.TYPE:
        raise_for_error(reply)
    return not reply.error_type
