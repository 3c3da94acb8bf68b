"""Maps access keys to users, from the catalog and the operator's credentials file.

A server looks up each request's access key here, to get the secret that verifies its signature and the policies that
authorize it. A *session* is a temporary key, whose secret and user are encrypted in the request's token.

Secrets are decrypted on first use and held only in memory.
"""

import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from trizone.cluster.catalog.topology import CatalogUser
from trizone.cluster.security.secrets import TOKEN_PREFIX, Keyring, SecretError, Session, open_session
from trizone.cluster.security.sigv4 import expired_token, unrecognized
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID
from trizone.dynamo.access.policy import Statement, condition_keys, policy_of
from trizone.dynamo.access.readings import in_force
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError

SESSIONS_MAX = 1_024
APPLICABLE_MAX = 4_096
"""The sizes at which the cache of sessions, and a user's cache of matching statements, are emptied."""

_log = logging.getLogger("trizone.router.access.credentials")  # its released name in JSON logs


@dataclass(frozen=True, slots=True)
class KnownKey:
    """An access key from the credentials file, with its plaintext secret."""

    user: User
    id: str
    secret: str

    def __repr__(self) -> str:
        return f"KnownKey({self.user.name}, {self.id})"


type Applicable = tuple[tuple[Statement, ...], frozenset[str]]


def principal_context(name: str, account_id: str) -> dict[str, tuple[str, ...]]:
    """Return the condition keys that are the same in all requests of a user."""
    return {
        "aws:username": (name,),
        "aws:userid": (name,),
        "aws:principalarn": (f"arn:aws:iam::{account_id}:user/{name}",),
        "aws:principalaccount": (account_id,),
        "aws:principaltype": ("User",),
        "aws:principalisawsservice": ("false",),
        "aws:viaawsservice": ("false",),
        "aws:resourceaccount": (account_id,),
    }


@dataclass(slots=True, eq=False)
class Account:
    """A user prepared for authorization. `arn` is the user's ARN, and `context` has the user's condition keys."""

    name: str
    admin: bool
    statements: tuple[Statement, ...]
    account_id: str
    created: float = 0.0
    """0 for a user of the credentials file."""
    arn: str = ""
    context: dict[str, tuple[str, ...]] = field(default_factory=dict)
    cached_allows: set[tuple[str, str, str | None]] = field(default_factory=set)
    """A cache of operations on tables and indexes that are allowed unconditionally; see `check_access`."""
    _applicable: dict[tuple[str, str], Applicable] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.context = principal_context(self.name, self.account_id)
        (self.arn,) = self.context["aws:principalarn"]
        self.statements = tuple(statement.bound(self.context) for statement in in_force(self.statements))

    def applicable(self, action: str, resource: str) -> Applicable:
        """Return the statements that match this action and resource, and their condition keys.

        The result is cached, since a user repeats a few such pairs.
        """
        found = self._applicable.get((action, resource))
        if found is None:
            if len(self._applicable) >= APPLICABLE_MAX:
                self._applicable.clear()
            statements = tuple(each for each in self.statements if each.applies(action, resource, self.context))
            found = (statements, condition_keys(statements))
            self._applicable[action, resource] = found
        return found


@dataclass(slots=True, eq=False)
class Key:
    """A secret and its owner. `encrypted` is the catalog's form; `secret` is b"" until it is decrypted."""

    account: Account
    encrypted: bytes
    secret: bytes
    disabled: bool = False


class Credentials:
    """Finds secrets and users by access key. `users` gives the catalog's users, the same object until one changes."""

    def __init__(
        self,
        users: Callable[[], Mapping[int, CatalogUser]],
        keyring: Keyring | None,
        known: Iterable[KnownKey],
        wall: Callable[[], float],
        account_id: str = DEFAULT_ACCOUNT_ID,
    ) -> None:
        self._users = users
        self._keyring = keyring
        self._known = tuple(known)
        self._account_id = account_id
        self._wall = wall
        self._loaded_users: Mapping[int, CatalogUser] | None = None
        self._keys: dict[str, Key] = {}
        self._accounts: dict[str, Account] = {}
        self._sessions: dict[str, Session] = {}

    def find(self, access_key: str, token: str) -> Key:
        """Return the signing secret and the owner of an access key. Only a session has a `token`. Raises ApiError."""
        users = self._users()
        if users is not self._loaded_users:
            self._read(users)
            self._loaded_users = users
        if token:
            session = self._session(access_key, token)
            account = self._accounts.get(session.user)
            # The creation times differ if the user was deleted, and another has taken its name. A time of 0 is unknown,
            # as for a user of the credentials file or an older token, and is not compared.
            if account is None or (account.created and session.user_created not in (0.0, account.created)):
                raise unrecognized()
            return Key(account, b"", session.secret)
        key = self._keys.get(access_key)
        if key is None or key.disabled:
            raise unrecognized()
        if not key.secret:
            key.secret = self._decrypted(key.encrypted, access_key)
        return key

    def _session(self, access_key: str, token: str) -> Session:
        """Return the session in a token. Raises ApiError if it is invalid or has expired."""
        session = self._sessions.get(f"{access_key} {token}")
        if session is None:
            if self._keyring is None or not token.startswith(TOKEN_PREFIX):
                raise unrecognized()
            try:
                session = open_session(token, access_key, self._keyring)
            except SecretError:
                raise unrecognized() from None
            if len(self._sessions) >= SESSIONS_MAX:
                self._sessions.clear()
            self._sessions[f"{access_key} {token}"] = session
        if self._wall() >= session.expires:
            raise expired_token()
        return session

    def _decrypted(self, encrypted: bytes, access_key: str) -> bytes:
        if self._keyring is None:
            _log.error("the access key %s cannot be used: this router has no key_file", access_key)
            raise unrecognized()
        try:
            return self._keyring.decrypt(encrypted, access_key)
        except SecretError as error:
            _log.error("the access key %s cannot be used: %s", access_key, error)
            raise unrecognized() from None

    def _read(self, users: Mapping[int, CatalogUser]) -> None:
        """Reload all users. Decrypted secrets are kept if key and encrypted secret are unchanged."""
        before = self._keys
        self._accounts = {}
        self._keys = {}
        for record in users.values():
            account = self._accounts[record.user.name] = _account(record.user, self._account_id)
            for key in record.user.keys:
                old = before.get(key.id)
                secret = old.secret if old is not None and old.encrypted == key.secret else b""
                self._keys[key.id] = Key(account, key.secret, secret, key.disabled)
        for known in self._known:  # the operator's file wins
            account = _account(known.user, self._account_id)
            self._accounts[known.user.name] = account
            self._keys[known.id] = Key(account, b"", known.secret.encode())


def _account(user: User, account_id: str) -> Account:
    """Return the user with compiled policies.

    An unreadable policy, perhaps from a newer version, denies everything, because it may contain a Deny.
    """
    statements: list[Statement] = []
    try:
        for document in user.policies.values():
            statements += policy_of(document)
    except ApiError as error:
        _log.error("user %s may do nothing: %s", user.name, error.message)
        statements = []
    return Account(user.name, user.admin, tuple(statements), account_id, user.created)
