"""The members of a request that name a bucket to write to."""

from collections.abc import Mapping
from typing import Any

from trizone.cluster.objects.storage import ObjectStorage
from trizone.cluster.objects.store import ObjectStore, is_valid_key
from trizone.dynamo.errors import validation
from trizone.formats.manifests import under


def check_output(members: Mapping[str, Any], prefix_member: str) -> None:
    """Check the encryption settings, and the key prefix under `prefix_member`. Raises ValidationException."""
    if "S3SseKmsKeyId" in members and members.get("S3SseAlgorithm") != "KMS":
        raise validation("Invalid Request: KMS Key Id is not supported for this encryption type")
    if not all(" " < each <= "~" for each in members.get("S3SseKmsKeyId", "")):  # it becomes an HTTP header
        raise validation("Invalid Request: S3SseKmsKeyId is not a key id, alias or ARN")
    # The prefix is tested as part of a sample key.
    if not is_valid_key(under(members.get(prefix_member), "file")):
        raise validation(
            f"Invalid Request: {prefix_member} has a control character, or a segment that is empty, '.' or '..'"
        )


def output_bucket(storage: ObjectStorage, members: Mapping[str, Any]) -> ObjectStore:
    """The bucket, with the requested encryption. Raises ObjectStoreError."""
    # None means no KMS encryption, and "" means KMS with the default key.
    kms_key = members.get("S3SseKmsKeyId", "") if members.get("S3SseAlgorithm") == "KMS" else None
    return storage.bucket(members["S3Bucket"], kms_key)
