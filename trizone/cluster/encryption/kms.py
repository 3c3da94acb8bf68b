"""The key service behind `kms_endpoint`: DescribeKey, Encrypt and Decrypt of the AWS KMS API."""

from base64 import b64encode
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from trizone.cluster.encryption.key_service import DATA_KEY_BYTES, KeyRefusedError, KeyUnreachableError, no_such_key
from trizone.cluster.encryption.key_states import ACCESS_DENIED, DISABLED, INVALID_STATE, NOT_FOUND
from trizone.cluster.net.aws_client import AwsClient, emulator_key
from trizone.cluster.net.http_client import HttpError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, Settings
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError

CALL_TIMEOUT_S: Final = 3.0
STATE_KEPT_S: Final = 0.5
"""Unwrapping the keys of many tables asks for the state of their master key only once in this time."""
REFUSALS: Final = (DISABLED, NOT_FOUND, INVALID_STATE, ACCESS_DENIED, "InvalidKeyUsageException", "InvalidArnException")
"""The errors that are about the key. All others, such as throttling or a wrong signature, decide nothing."""
_STATES: Final = {
    "Disabled": (DISABLED, "is disabled."),
    "PendingDeletion": (INVALID_STATE, "is pending deletion."),
    "PendingReplicaDeletion": (INVALID_STATE, "is pending replica deletion."),
    "PendingImport": (INVALID_STATE, "is pending import."),
}


class _KeyMetadata(msgspec.Struct, rename="pascal"):
    arn: str
    key_state: str
    key_usage: str | None = None
    key_spec: str | None = None


class _DescribedKey(msgspec.Struct, rename="pascal"):
    key_metadata: _KeyMetadata


class _Encrypted(msgspec.Struct, rename="pascal"):
    ciphertext_blob: bytes


class _Decrypted(msgspec.Struct, rename="pascal"):
    plaintext: bytes


class KmsService:
    """A `KeyService` that has a KMS server encrypt (wrap) and decrypt (unwrap) the data keys of tables.

    Calls raise KeyRefusedError if the server says that a key must not be used, and KeyUnreachableError for any other
    failure.
    """

    def __init__(self, settings: Settings, clock: Clock) -> None:
        key = emulator_key(settings.kms_access_key_id, settings.kms_secret_access_key, settings.region, "kms")
        self._client, self._clock, self._region = AwsClient(settings.kms_endpoint, key, clock), clock, settings.region
        self._default = settings.kms_default_key
        self._usable_until: dict[str, float] = {}

    async def describe(self, key: str) -> str:
        """Return the ARN of the usable key that `key` names, or of the default key for "".

        An ARN in Trizone's placeholder account is sent as a bare id or alias, so that KMS looks in the account that
        the credentials belong to.
        """
        key = key or self._default
        is_local = key.startswith(f"arn:aws:kms:{self._region}:{DEFAULT_ACCOUNT_ID}:")
        key_id = key.rpartition(":")[2].removeprefix("key/") if is_local else key
        found = (await self._call("DescribeKey", key, {"KeyId": key_id}, _DescribedKey)).key_metadata
        if found.key_state in _STATES:
            code, state = _STATES[found.key_state]
            raise KeyRefusedError(code, f"{found.arn} {state}")
        if found.key_usage not in (None, "ENCRYPT_DECRYPT") or found.key_spec not in (None, "SYMMETRIC_DEFAULT"):
            raise KeyRefusedError("InvalidKeyUsageException", f"{found.arn} is not a symmetric encryption key.")
        return found.arn

    async def wrap(self, master: str, plain: bytes, context: Mapping[str, str]) -> bytes:
        """Encrypt a data key under the key with the ARN `master`."""
        request = {"KeyId": master, "Plaintext": b64encode(plain).decode(), "EncryptionContext": dict(context)}
        return (await self._call("Encrypt", master, request, _Encrypted)).ciphertext_blob

    async def unwrap(self, master: str, wrapped: bytes, context: Mapping[str, str]) -> bytes:
        """Decrypt a data key. Check the master key first, since emulators decrypt with one pending deletion."""
        if (now := self._clock.boottime()) >= self._usable_until.get(master, now):
            await self.describe(master)
            self._usable_until[master] = now + STATE_KEPT_S
        request = {"KeyId": master, "CiphertextBlob": b64encode(wrapped).decode(), "EncryptionContext": dict(context)}
        plain = (await self._call("Decrypt", master, request, _Decrypted)).plaintext
        if len(plain) != DATA_KEY_BYTES:
            raise KeyUnreachableError(f"{self._client.url} decrypted a data key to {len(plain)} bytes.")
        return plain

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    async def _call[T](self, operation: str, key: str, request: dict[str, Any], shape: type[T]) -> T:
        try:
            return await self._client.call(f"TrentService.{operation}", request, shape, CALL_TIMEOUT_S)
        except HttpError as error:
            raise KeyUnreachableError(f"{error}.") from None
        except ApiError as error:
            raise self._failure(operation, key, error) from None

    def _failure(self, operation: str, key: str, error: ApiError) -> Exception:
        """Classify the server's error as a refusal of the key or as an outage."""
        if error.status == 200:  # a successful response that could not be decoded
            return KeyUnreachableError(f"{self._client.url} did not answer {operation} as KMS does.")
        code, reason = ("", "") if error.type == NOT_AN_API_ERROR else (error.type[:100], error.message[:500])
        request_id = error.request_id[:100]
        names_only_key = operation == "DescribeKey"  # the others have a context, on which a policy may depend
        if error.status >= 500 or not (code in REFUSALS or (names_only_key and code == "ValidationException")):
            said = f"{code or f'status {error.status}'} {reason}".strip().rstrip(".")
            return KeyUnreachableError(f"{self._client.url} answered {operation} with {said}.")
        if code == NOT_FOUND:
            return no_such_key(key, request_id)
        reason = f"{key} is disabled." if code == DISABLED else reason
        return KeyRefusedError(code, reason, request_id, is_of_whole_key=names_only_key or code != ACCESS_DENIED)
