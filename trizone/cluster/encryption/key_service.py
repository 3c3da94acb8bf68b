"""The interface of a key service, which wraps the data keys of tables, and its two ways to fail.

*Data keys* encrypt a table's rows. To *wrap* one is to encrypt it under a master key that only the service has.
key_file.py and kms.py implement the interface.
"""

from collections.abc import Mapping
from typing import Final, Protocol

from trizone.cluster.encryption.key_states import NOT_FOUND, kms_error_text

DATA_KEY_BYTES: Final = 32


class KeyRefusedError(Exception):
    """The service has decided that a key must not be used. The text is DynamoDB's, and `code` is that of AWS KMS.

    If `is_of_whole_key` is false, the refusal may concern only one table, and others may still use the master key.
    """

    def __init__(self, code: str, reason: str, request_id: str = "", *, is_of_whole_key: bool = True) -> None:
        super().__init__(kms_error_text(code, reason, request_id))
        self.code, self.is_of_whole_key = code, is_of_whole_key


class KeyUnreachableError(Exception):
    """The service gave no decision, which says nothing about the key. The text is a sentence for the operator."""


def no_such_key(key: str, request_id: str = "") -> KeyRefusedError:
    """The refusal of an ARN that names nothing."""
    reason = f"Alias {key} is not found." if ":alias/" in key else f"Key '{key}' does not exist"
    return KeyRefusedError(NOT_FOUND, reason, request_id)


class KeyService(Protocol):
    """The holder of the master keys. Every call may raise KeyRefusedError and KeyUnreachableError."""

    async def describe(self, key: str) -> str:
        """The ARN of the usable key that the ARN of a key or alias names. "" names the service's default key."""
        ...

    async def wrap(self, master: str, plain: bytes, context: Mapping[str, str]) -> bytes:
        """Encrypt a data key under the key with the ARN `master`."""
        ...

    async def unwrap(self, master: str, wrapped: bytes, context: Mapping[str, str]) -> bytes:
        """Decrypt a data key. It needs the `context` that it was wrapped with."""
        ...

    async def aclose(self) -> None:
        """Release its connections."""
        ...
