"""The names of KMS keys, and DynamoDB's texts for keys that it cannot use (DDB-TABLE-325, 331 to 335). Pure."""

from hashlib import sha1
from typing import Final

AWS_KEY: Final = "alias/aws/dynamodb"
DISABLED: Final = "DisabledException"
NOT_FOUND: Final = "NotFoundException"
INVALID_STATE: Final = "KMSInvalidStateException"
ACCESS_DENIED: Final = "AccessDeniedException"
INACCESSIBLE: Final = "INACCESSIBLE_ENCRYPTION_CREDENTIALS"
_URL_NAMESPACE: Final = bytes.fromhex("6ba7b8119dad11d180b400c04fd430c8")  # RFC 9562


def uuid_text(content: bytes, version: int) -> str:
    """The UUID of this version that is made of the first 16 bytes."""
    # The third group begins with the version, and the fourth with the variant bits 10 (RFC 9562).
    text = content[:16].hex()
    return f"{text[:8]}-{text[8:12]}-{version}{text[13:16]}-{8 | content[8] >> 4 & 3:x}{text[17:20]}-{text[20:]}"


def aws_managed_key(arn: str) -> str:
    """Make up a stable ARN for the AWS managed key in the region and account of `arn`: a UUID 5 of its alias."""
    prefix = arn.rpartition(":")[0]
    digest = sha1(_URL_NAMESPACE + f"{prefix}:{AWS_KEY}".encode(), usedforsecurity=False).digest()
    return f"{prefix}:key/{uuid_text(digest, 5)}"


def kms_error_text(code: str, reason: str, request_id: str = "") -> str:
    """The message of the ValidationException that wraps an error of KMS."""
    kind = "key disabled" if code == DISABLED else "validation"
    return (
        f"KMS {kind} error: com.amazonaws.services.kms.model.{code}: {reason} (Service: AWSKMS; Status Code: 400; "
        f"Error Code: {code}; Request ID: {request_id or uuid_text(bytes(16), 4)}; Proxy: null)"
    )
