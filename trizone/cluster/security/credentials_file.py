"""Reads the operator's credentials file (TOML), for users that come from a secret store or a deployment:

[users.app]
admin = false
keys = { TRIZEXAMPLEEXAMPLE01 = "the secret" }
policies = { read = '{"Version": "2012-10-17", "Statement": [...]}' }
"""

import os

import msgspec

from trizone.cluster.runtime.text_files import TextError, parse_toml
from trizone.cluster.security.credentials import KnownKey
from trizone.cluster.security.secrets import SecretError, check_private
from trizone.dynamo.access.user import AccessKey, User, check_user
from trizone.dynamo.errors import ApiError


class _FileUser(msgspec.Struct, forbid_unknown_fields=True):
    admin: bool = False
    keys: dict[str, str] = msgspec.field(default_factory=dict)
    policies: dict[str, str] = msgspec.field(default_factory=dict)


class _File(msgspec.Struct, forbid_unknown_fields=True):
    users: dict[str, _FileUser]


def read_credentials(path: str) -> list[KnownKey]:
    """Return the access keys in the file. Raises SecretError, whose one-sentence message reveals no secret."""
    try:
        with open(path, "rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            content = file.read()
    except OSError as error:
        raise SecretError(f"The credentials file {path} cannot be read: {error.strerror}.") from None
    check_private(path, mode)
    try:
        read = msgspec.convert(parse_toml(content), _File)
    except TextError as error:
        raise SecretError(f"The credentials file {path} is not a TOML file: {error}.") from None
    except msgspec.ValidationError as error:
        raise SecretError(f"The credentials file {path} does not fit: {str(error).replace('`', '')}.") from None
    known = [each for name, user in read.users.items() for each in _keys(name, user, path)]
    ids = [each.id for each in known]
    if len(set(ids)) < len(ids):
        raise SecretError(f"The credentials file {path} has an access key twice.")
    return known


def _keys(name: str, given: _FileUser, path: str) -> list[KnownKey]:
    """Validate one user of the file, and return its access keys. Raises SecretError."""
    # The file has neither encrypted secrets nor creation times, so these records get placeholders.
    keys = tuple(AccessKey(key_id, b"-", 0.0) for key_id in given.keys)
    user = User(name, 0.0, given.admin, keys, given.policies)
    try:
        check_user(user)
    except ApiError as error:
        raise SecretError(f"The credentials file {path} does not fit: {error.message}.") from None
    if not all(given.keys.values()):
        raise SecretError(f"The credentials file {path} has an empty secret for the user {name}.")
    return [KnownKey(user, key_id, secret) for key_id, secret in given.keys.items()]
