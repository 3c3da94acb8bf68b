"""Reads and updates the users in a running cluster's catalog, and encrypts their secrets."""

from __future__ import annotations

import base64
import os
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from trizone.client.admin_calls import AdminConnection, call_admin
from trizone.client.operator_access import operator_security
from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.clients.admin import AdminClient, raise_for_error
from trizone.cluster.configuration import read_settings
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import Transport
from trizone.cluster.runtime.random_source import RandomSource, SystemRandom
from trizone.cluster.security.secrets import Keyring, SecretError, Session, make_key_file, read_keyring, session_token
from trizone.cluster.settings import RouterSettings, SettingsError
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.user import AccessKey, User, encode_user, user_not_found, with_key
from trizone.errors import CommandError
from trizone.local.data_directory import running_cluster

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


def settings_of(data: Path, files: Sequence[str]) -> RouterSettings:
    """A router's settings, from its files or from those that `trizone up` wrote into `data`. Raises CommandError."""
    environment: Mapping[str, str] = os.environ
    if not files:
        files, environment = [str(running_cluster(data).config / "router-1.toml")], {}
    try:
        return read_settings(RouterSettings, files, environment)
    except SettingsError as error:
        raise CommandError(str(error)) from None


def key_file_of(settings: RouterSettings, given: Path | None) -> Path:
    """The cluster's key file: the one given, the settings', the environment's, or the default."""
    named = str(given or "") or settings.key_file or os.environ.get(KEY_VARIABLE, "")
    return Path(named) if named else default_key_file(settings.cluster_id)


def keyring_at(path: Path, random: RandomSource) -> Keyring:
    """The keys in the file, which is made if there is none. Raises CommandError."""
    try:
        if not path.exists():
            make_key_file(path, random)
        return read_keyring(path)
    except SecretError as error:
        raise CommandError(str(error)) from None


class UsersClient:
    """Calls to auto-admin. All raise CommandError."""

    def __init__(self, settings: RouterSettings, transport: Transport) -> None:
        self._settings = settings
        self._admin = AdminClient(transport, settings.auto_admins)

    async def all(self) -> dict[str, tuple[User, int]]:
        """Users by name, with the versions of their records."""
        topology = await AdminConnection(self._admin, self._settings.cluster_id).topology()
        return {record.user.name: (record.user, record.version) for record in topology.users.values()}

    async def create(self, user: User) -> None:
        """Create a user."""
        await self._call("Admin/PutUser", admin_pb2.UserRequest(name=user.name, definition=encode_user(user)))

    async def change(self, name: str, change: Callable[[User], User]) -> User:
        """Apply `change` to the user and return the result. Retries after a concurrent update."""
        for _ in range(TRIES):
            known = (await self.all()).get(name)
            if known is None:
                raise CommandError(user_not_found(name).message + ".", code=1)
            try:
                user = change(known[0])
            except ApiError as error:
                raise CommandError(_sentence(error.message), code=1) from None
            request = admin_pb2.UserRequest(name=name, definition=encode_user(user), user_version=known[1])
            if await self._call("Admin/PutUser", request):
                return user
        raise CommandError(f"The user {name} is being changed by others; try again.", code=1)

    async def delete(self, name: str) -> None:
        """Delete the user with its keys and policies."""
        await self._call("Admin/DeleteUser", admin_pb2.UserRequest(name=name))

    async def _call(self, method: str, request: admin_pb2.UserRequest) -> bool:
        """Returns True on success, and False if the record changed concurrently."""
        request.cluster_id = self._settings.cluster_id
        unavailable = "No auto-admin answers: users cannot be changed now."
        try:
            raise_for_error(await call_admin(self._admin, method, request, admin_pb2.UserReply, unavailable))
        except Conflict:
            return False
        except ApiError as error:
            raise CommandError(_sentence(error.message), code=1) from None
        return True


Work = Callable[[UsersClient], Awaitable[None]]


async def with_users(settings: RouterSettings, work: Work) -> None:
    """Do something with a cluster's users. Raises CommandError."""
    transport = GrpcTransport(operator_security(settings))
    try:
        await work(UsersClient(settings, transport))
    finally:
        await transport.close()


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


async def add_key(users: UsersClient, name: str, keyring: Keyring) -> NewKey:
    """Add an access key to the user."""
    shown, kept = new_key(keyring, SystemRandom(), time.time())
    await users.change(name, lambda user: with_key(user, kept))
    return shown


def _sentence(message: str) -> str:
    return message if message.endswith(".") else f"{message}."
