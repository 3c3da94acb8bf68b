"""The key service behind `kms_endpoint`: DescribeKey, Encrypt and Decrypt of the AWS KMS API."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping
from typing import Any, Final, TypeVar

import msgspec

from trizone.cluster.encryption.key_service import DATA_KEY_BYTES, KeyRefusedError, KeyUnreachableError, no_such_key
from trizone.cluster.encryption.key_states import ACCESS_DENIED, DISABLED, INVALID_STATE, NOT_FOUND
from trizone.cluster.net.http_client import HttpAnswer, HttpClient, HttpError
from trizone.cluster.runtime.clock import Clock, real_clock
from trizone.cluster.security.signing import SigningKey, signed_headers
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, Settings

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

T = TypeVar("T")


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


class _KmsFailure(msgspec.Struct):
    type: str = msgspec.field(default="", name="__type")
    message: str | None = None
    capitalized: str | None = msgspec.field(default=None, name="Message")


class KmsService:
    """A `KeyService`."""

    def __init__(self, settings: Settings, clock: Clock) -> None:
        self._client, self._clock = HttpClient(settings.kms_endpoint), clock
        access_key, secret = settings.kms_access_key_id or "trizone", settings.kms_secret_access_key or "trizone"
        self._signing_key = SigningKey(access_key, secret, settings.region, "kms")
        self._default = settings.kms_default_key
        self._usable_until: dict[str, float] = {}

    async def describe(self, key: str) -> str:
        """An ARN in the placeholder account names a key of the account that the credentials belong to."""
        key = key or self._default
        is_local = key.startswith(f"arn:aws:kms:{self._signing_key.region}:{DEFAULT_ACCOUNT_ID}:")
        key_id = key.rpartition(":")[2].removeprefix("key/") if is_local else key
        found = (await self._call("DescribeKey", key, {"KeyId": key_id}, _DescribedKey)).key_metadata
        if found.key_state in _STATES:
            code, state = _STATES[found.key_state]
            raise KeyRefusedError(code, f"{found.arn} {state}")
        if found.key_usage not in (None, "ENCRYPT_DECRYPT") or found.key_spec not in (None, "SYMMETRIC_DEFAULT"):
            raise KeyRefusedError("InvalidKeyUsageException", f"{found.arn} is not a symmetric encryption key.")
        return found.arn

    async def wrap(self, master: str, plain: bytes, context: Mapping[str, str]) -> bytes:
        """Encrypt."""
        request = {"KeyId": master, "Plaintext": b64encode(plain).decode(), "EncryptionContext": dict(context)}
        return (await self._call("Encrypt", master, request, _Encrypted)).ciphertext_blob

    async def unwrap(self, master: str, wrapped: bytes, context: Mapping[str, str]) -> bytes:
        """Decrypt. The key's state is checked too, since emulators decrypt with a key that is pending deletion."""
        if (now := self._clock.boottime()) >= self._usable_until.get(master, now):
            await self.describe(master)
            self._usable_until[master] = now + STATE_KEPT_S
        request = {"KeyId": master, "CiphertextBlob": b64encode(wrapped).decode(), "EncryptionContext": dict(context)}
        plain = (await self._call("Decrypt", master, request, _Decrypted)).plaintext
        if len(plain) != DATA_KEY_BYTES:
            raise KeyUnreachableError(f"{self._client.url} decrypted a data key to {len(plain)} bytes.")
        return plain

    def close(self) -> None:
        """Close the idle connections."""
        self._client.close()

    async def _call(self, operation: str, key: str, request: dict[str, Any], shape: type[T]) -> T:
        client, body = self._client, msgspec.json.encode(request)
        headers = {
            "host": client.authority,
            "content-type": "application/x-amz-json-1.1",
            "x-amz-target": f"TrentService.{operation}",
        }
        path = f"{client.prefix}/"
        headers = signed_headers(self._signing_key, real_clock(self._clock).wall(), "POST", path, headers, body)
        try:
            answer = await client.request("POST", path, headers, body, CALL_TIMEOUT_S)
            if answer.status == 200:
                return msgspec.json.decode(answer.body, type=shape)
        except HttpError as error:
            raise KeyUnreachableError(f"{error}.") from None
        except (ValueError, msgspec.DecodeError, RecursionError):
            raise KeyUnreachableError(f"{client.url} did not answer {operation} as KMS does.") from None
        raise self._failure(operation, key, answer)

    def _failure(self, operation: str, key: str, answer: HttpAnswer) -> Exception:
        try:
            failure = msgspec.json.decode(answer.body, type=_KmsFailure)
        except (ValueError, msgspec.DecodeError, RecursionError):
            failure = _KmsFailure()
        code, reason = failure.type.rpartition("#")[2][:100], (failure.message or failure.capitalized or "")[:500]
        request_id = answer.headers.get("x-amzn-requestid", "")[:100]
        names_only_key = operation == "DescribeKey"  # the others have a context, on which a policy may depend
        if answer.status >= 500 or not (code in REFUSALS or (names_only_key and code == "ValidationException")):
            said = f"{code or f'status {answer.status}'} {reason}".strip().rstrip(".")
            return KeyUnreachableError(f"{self._client.url} answered {operation} with {said}.")
        if code == NOT_FOUND:
            return no_such_key(key, request_id)
        reason = f"{key} is disabled." if code == DISABLED else reason
        return KeyRefusedError(code, reason, request_id, is_of_whole_key=names_only_key or code != ACCESS_DENIED)
