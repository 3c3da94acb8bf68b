"""The exact texts of validation errors, by operation. The table does not exist: all these checks come first."""

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

from tests.support.endpoint import SERIALIZATION, VALIDATION, n, s

ONE = "1 validation error detected: "
INVALID = "One or more parameter values were invalid: "
FAILED = "failed to satisfy constraint: "
PATTERN = "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+"
AT_LEAST = "Member must have length greater than or equal to"
ENUM = "Failed to satisfy constraint: Member must satisfy enum value set: "
CAPACITY = f"Value 'X' at 'returnConsumedCapacity' {FAILED}Member must satisfy enum value set: [INDEXES, TOTAL, NONE]"
KEY_CONDITION = "Invalid KeyConditionExpression: "
TWICE = KEY_CONDITION + "KeyConditionExpressions must only contain one condition per key"
NOT_NUMERIC = "The parameter cannot be converted to a numeric value"
KEY = {"p": s("k")}
BACKUP_ARN = "arn:aws:dynamodb:us-east-1:000000000000:backup/absent"


def requests(value):
    """A request of each operation that holds this value."""
    table, key, values = {"TableName": "absent"}, {"p": value}, {"ExpressionAttributeValues": {":v": value}}
    return {
        "PutItem": {**table, "Item": key},
        "UpdateItem": {**table, "Key": KEY, "UpdateExpression": "SET a = :v", **values},
        "DeleteItem": {**table, "Key": key},
        "GetItem": {**table, "Key": key},
        "Query": {**table, "KeyConditionExpression": "p = :v", **values},
        "Scan": {**table, "ExclusiveStartKey": key},
        "BatchGetItem": {"RequestItems": {"absent": {"Keys": [key]}}},
        "BatchWriteItem": {"RequestItems": {"absent": [{"PutRequest": {"Item": key}}]}},
    }


VALID = requests(s("k"))


def message(client, operation, request):
    with pytest.raises(ClientError) as raised:
        getattr(client, xform_name(operation))(**request)
    assert raised.value.response["Error"]["Code"] == VALIDATION
    return raised.value.response["Error"]["Message"]


@pytest.mark.parametrize(
    ("value", "current", "older"),
    [
        (n(""), NOT_NUMERIC + ": ", NOT_NUMERIC),
        ({"M": {"": s()}}, "Empty attribute name", "Empty attribute name"),
        (
            {"NS": ["7", "7.0"]},
            INVALID + "Input collection contains duplicates.",
            "Input collection contains duplicates",
        ),
        (
            {"SS": ["y", "x", "y", "w"]},
            INVALID + 'Input collection ["x", "y", "y", "w"] contains duplicates.',
            INVALID + "Input collection [y, x, y, w] contains duplicates.",
        ),
        (
            {"BS": [b"z", b"z"]},
            INVALID + 'Input collection ["eg==","eg=="]of type BS contains duplicates.',
            INVALID + "Input collection [eg==, eg==]of type BS contains duplicates.",
        ),
    ],
)
def test_each_operation_words_a_bad_value_by_its_layer(client, value, current, older):
    assert {operation: message(client, operation, request) for operation, request in requests(value).items()} == {
        **dict.fromkeys(("PutItem", "UpdateItem", "DeleteItem"), ONE + current),
        **dict.fromkeys(("GetItem", "Query", "Scan", "BatchGetItem"), current),
        "BatchWriteItem": older,
    }


CASES = [
    ("Scan", {"TableName": "ü!"}, f"{ONE}Value 'ü!' at 'tableName' {FAILED}{AT_LEAST} 3"),
    (
        "UpdateItem",
        {"TableName": "!"},
        f"2 validation errors detected: Value '!' at 'tableName' {FAILED}{PATTERN}; "
        f"Value '!' at 'tableName' {FAILED}{AT_LEAST} 3",
    ),
    ("GetItem", {"TableName": BACKUP_ARN}, f"{ONE}Value '{BACKUP_ARN}' at 'tableName' {FAILED}Invalid resource type"),
    ("PutItem", {"ReturnValues": "X"}, f"{ONE}{ENUM}[ALL_OLD, UPDATED_OLD, ALL_NEW, UPDATE_NEW, NONE]"),
    ("Query", {"ConditionalOperator": "X"}, f"{ENUM}[ALL, OR]"),
    ("DeleteItem", {"ReturnConsumedCapacity": "X"}, ONE + CAPACITY),
    ("UpdateItem", {"ReturnConsumedCapacity": "X"}, CAPACITY),
    ("Query", {"AttributesToGet": []}, f"{ONE}Value at 'AttributesToGet' {FAILED}{AT_LEAST} 1"),
    ("DeleteItem", {"ConditionExpression": ""}, f"{ONE}Invalid ConditionExpression: The expression can not be empty;"),
    (
        "UpdateItem",
        {"ConditionExpression": "a" * 5000},
        f"{ONE}Invalid ConditionExpression: Expression size has exceeded the maximum allowed size;",
    ),
    (
        "UpdateItem",
        {"ExpressionAttributeNames": {"#n": "n"}},
        ONE + "Value provided in ExpressionAttributeNames unused in expressions: keys: {#n}",
    ),
    (
        "Scan",
        {"ScanFilter": {}, "ConditionalOperator": "OR"},
        "ConditionalOperator cannot be used without Filter or Expected",
    ),
    (
        "Query",
        {"KeyConditionExpression": "p[1] = :v"},
        KEY_CONDITION + "KeyConditionExpressions cannot have conditions on nested attributes",
    ),
    ("Query", {"KeyConditionExpression": "c <> :v AND p = :v AND p = :v"}, TWICE),
    ("Query", {"KeyConditionExpression": "p = :v AND p = :v", "ExpressionAttributeNames": {"#n": "n"}}, TWICE),
    ("Query", {"KeyConditionExpression": "p = :v AND p = :v", "Select": "X"}, TWICE),
    (
        "Query",
        {"KeyConditionExpression": "", "FilterExpression": ""},
        "Invalid FilterExpression: The expression can not be empty;",
    ),
    (
        "BatchGetItem",
        {"RequestItems": {"absent": {"Keys": [KEY, KEY]}}},
        "Provided list of item keys contains duplicates",
    ),
]


@pytest.mark.parametrize(("operation", "change", "text"), CASES, ids=[case[0] for case in CASES])
def test_the_text_of_an_error(client, operation, change, text):
    assert message(client, operation, VALID[operation] | change) == text


def test_an_update_without_a_key_lists_every_error(client):
    assert message(client, "UpdateItem", {"TableName": "", "ReturnConsumedCapacity": "X"}) == (
        f"3 validation errors detected: {CAPACITY}; Value '' at 'tableName' {FAILED}{AT_LEAST} 1; "
        f"Value null at 'key' {FAILED}Member must not be null"
    )


@pytest.mark.parametrize(
    ("operation", "members", "echo"),
    [
        ("BatchGetItem", {"Keys": [KEY]}, '{"t":{"Keys":[{"p":{"S":"k"}}]}}'),
        (
            "BatchWriteItem",
            [{"PutRequest": {"Item": KEY}}],
            "{t=[WriteRequest(putRequest=PutRequest(item={p=AttributeValue(s=k, n=null, b=null, iNT=null, "
            "dECIMAL=null, dOUBLE=null, sS=null, nS=null, bS=null, iNTSET=null, dECIMALSET=null, dOUBLESET=null, "
            "m=null, l=null, nULL=null, bOOL=null)}, workloadProfileName=null), deleteRequest=null)]}",
        ),
    ],
)
def test_a_batch_with_a_bad_table_name_is_repeated(client, operation, members, echo):
    assert message(client, operation, {"RequestItems": {"t": members}}) == (
        f"{ONE}Value '{echo}' at 'requestItems' {FAILED}Map keys must satisfy constraint: "
        f"[Member must have length less than or equal to 255, {AT_LEAST} 3, {PATTERN}]"
    )


def test_a_wrong_json_type_in_a_value_comes_before_a_missing_table_name(http):
    assert http.send("PutItem", {"Item": {"p": {"S": 5}}}).error == SERIALIZATION
