"""Validates a request's SSESpecification, and returns the ARN of the KMS key that it chooses for a table.

Nothing here checks that the key exists. The auto-admin service looks it up, if the cluster has a key service.

Recorded DynamoDB responses: DDB-TABLE-018, 031, 044, 047, 082 and 442. All functions raise ValidationException.
"""

from collections.abc import Mapping
from typing import Any

from trizone.api.tables.table_checks import INVALID
from trizone.cluster.encryption.key_states import AWS_KEY, aws_managed_key
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID
from trizone.dynamo.errors import ApiError, validation


def key_of(specification: Mapping[str, Any] | None, region: str, account_id: str = DEFAULT_ACCOUNT_ID) -> str:
    """Return the ARN of the requested key, or "" for the default encryption. SSEType KMS alone implies Enabled."""
    wanted = specification or {}
    kind = wanted.get("SSEType")
    key = wanted.get("KMSMasterKeyId")
    enabled = wanted.get("Enabled", kind is not None)
    for member, given in (("SSEType", kind), ("KMSMasterKeyId", key)):
        if given and wanted.get("Enabled") is False:
            raise _invalid(f"{member} can not be specified if Enabled is false")
    if kind == "AES256":
        raise _invalid("SSEType AES256 is not supported")
    if key and kind is None:
        raise _invalid("SSEType KMS is required if KMSMasterKeyId is specified")
    return _resolved(_arn(key or AWS_KEY, region, account_id)) if enabled else ""


def named_key(members: Mapping[str, Any], region: str, account_id: str) -> str:
    """Return the ARN of the key that an unchecked SSESpecification or replica update chooses, or ""."""
    is_chosen = members.get("Enabled", "SSEType" in members or "KMSMasterKeyId" in members)
    return _resolved(_arn(members.get("KMSMasterKeyId") or AWS_KEY, region, account_id)) if is_chosen else ""


def changed_key(
    current: str, specification: Mapping[str, Any], region: str, account_id: str = DEFAULT_ACCOUNT_ID
) -> str:
    """Return the key that UpdateTable requests, like `key_of`, but refuse the table's `current` one ("" if none)."""
    key = key_of(specification, region, account_id)
    if not key and not current:
        raise _invalid("Table is already encrypted by default")
    # Only a request that spells out the current ARN is refused, and not one with an alias or id of the same key.
    if key and specification.get("KMSMasterKeyId") == current:
        raise _invalid(
            "Table is already encrypted with given KMSMasterKeyId. Use KMSMasterKeyId parameter if you want to change "
            "Master Key"
        )
    return key


def _arn(key: str, region: str, account_id: str) -> str:
    """Return the ARN for a key's id, alias or ARN."""
    if key.startswith("arn:"):
        return key
    kind = "" if key.startswith("alias/") else "key/"
    return f"arn:aws:kms:{region}:{account_id}:{kind}{key}"


def _resolved(arn: str) -> str:
    """Replace the alias of the AWS managed key with a key id, which is constant for a region and an account."""
    return aws_managed_key(arn) if arn.endswith(f":{AWS_KEY}") else arn


def _invalid(text: str) -> ApiError:
    return validation(f"{INVALID}{text}")
