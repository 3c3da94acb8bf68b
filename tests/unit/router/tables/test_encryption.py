"""SSESpecification in CreateTable and UpdateTable. Expected texts: see `trizone/api/tables/encryption.py`."""

from typing import Any

import pytest

from tests.support.fakes.router_tables import INVALID
from trizone.api.tables.encryption import changed_key, key_of
from trizone.dynamo.errors import ApiError

KMS = "arn:aws:kms:us-east-1:000000000000:"
OWN = f"{KMS}key/k-1"
DEFAULT = key_of({"Enabled": True}, "us-east-1")


@pytest.mark.parametrize(
    ("specification", "key"),
    [
        (None, ""),
        ({}, ""),
        ({"Enabled": False}, ""),
        ({"SSEType": "KMS", "KMSMasterKeyId": "alias/aws/dynamodb"}, DEFAULT),
        ({"SSEType": "KMS", "KMSMasterKeyId": f"{KMS}alias/aws/dynamodb"}, DEFAULT),
        ({"SSEType": "KMS"}, DEFAULT),
        ({"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": "k-1"}, OWN),
        ({"SSEType": "KMS", "KMSMasterKeyId": "alias/a"}, f"{KMS}alias/a"),
        ({"SSEType": "KMS", "KMSMasterKeyId": OWN}, OWN),
    ],
)
def test_the_key(specification: dict[str, Any] | None, key: str) -> None:
    assert key_of(specification, "us-east-1") == key


@pytest.mark.parametrize(
    ("specification", "text"),
    [
        ({"Enabled": False, "SSEType": "KMS"}, "SSEType can not be specified if Enabled is false"),
        ({"Enabled": False, "KMSMasterKeyId": "k"}, "KMSMasterKeyId can not be specified if Enabled is false"),
        ({"Enabled": True, "KMSMasterKeyId": "k"}, "SSEType KMS is required if KMSMasterKeyId is specified"),
        ({"Enabled": True, "SSEType": "AES256"}, "SSEType AES256 is not supported"),
    ],
)
def test_an_invalid_key_specification_is_refused(specification: dict[str, Any], text: str) -> None:
    with pytest.raises(ApiError) as raised:
        key_of(specification, "us-east-1")
    assert (raised.value.type, raised.value.message) == ("ValidationException", f"{INVALID}{text}")


def test_a_change_that_changes_nothing_is_refused_where_it_is_told_so() -> None:
    """The key's ARN again, and the default again. Its id or alias again are taken."""
    for current, specification, text in (
        ("", {"Enabled": False}, "Table is already encrypted by default"),
        ("", {}, "Table is already encrypted by default"),
        (
            OWN,
            {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": OWN},
            "already encrypted with given KMSMasterKeyId",
        ),
    ):
        with pytest.raises(ApiError, match=text):
            changed_key(current, specification, "us-east-1")
    assert changed_key(OWN, {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": "k-1"}, "us-east-1") == OWN
    assert changed_key(OWN, {"Enabled": False}, "us-east-1") == ""
