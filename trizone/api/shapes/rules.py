"""What DynamoDB checks beyond its published model: rules added by hand to the shapes of `model.json`.

Sources: the texts that DynamoDB answers, as the Parity Suite records them, and public bug reports about its clones; for
tables also DDB-TABLE-457 in the findings of AWS's controller for Kubernetes.
"""

NAME_PATTERN = "[a-zA-Z0-9_.-]+"
NAME_LENGTH_MAX = 255
ARN_LENGTH_MAX = 1024

# DynamoDB lists the members of an enum in an order of its own, which is part of its error texts.
ENUM_ORDER: dict[str, tuple[str, ...]] = {
    "AttributeAction": ("ADD", "PUT", "DELETE"),
    "BackupTypeFilter": ("ALL", "AWS_BACKUP", "USER", "SYSTEM"),
    "ComparisonOperator": (
        "IN", "NULL", "BETWEEN", "LT", "NOT_CONTAINS", "EQ", "GT", "NOT_NULL", "NE", "LE", "BEGINS_WITH", "GE",
        "CONTAINS",
    ),
    "ConditionalOperator": ("OR", "AND"),
    "ProjectionType": ("ALL", "INCLUDE", "KEYS_ONLY"),
    "ReturnValue": ("ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW"),
    "ScalarAttributeType": ("B", "N", "S"),
    "Select": ("SPECIFIC_ATTRIBUTES", "COUNT", "ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES"),
    "StreamViewType": ("OLD_IMAGE", "KEYS_ONLY", "NEW_AND_OLD_IMAGES", "NEW_IMAGE"),
}  # fmt: skip

# Members that are optional in the model but required by DynamoDB.
REQUIRED: dict[str, tuple[str, ...]] = {
    "CreateTableInput": ("AttributeDefinitions", "KeySchema"),
}

# Members that make those of `REQUIRED` optional again. A replica of another account's table takes its source's keys.
REQUIRED_UNLESS = {"CreateTableInput": "GlobalTableSourceArn"}

# Bounds that the model lacks, by structure and member.
MEMBER_BOUNDS: dict[tuple[str, str], dict[str, int]] = {
    ("CreateTableInput", "KeySchema"): {"max": 2},
    ("TableCreationParameters", "KeySchema"): {"max": 2},
    ("LocalSecondaryIndex", "KeySchema"): {"max": 2},
    ("GlobalSecondaryIndex", "KeySchema"): {"max": 8},
    ("CreateGlobalSecondaryIndexAction", "KeySchema"): {"max": 8},
    ("SSESpecification", "KMSMasterKeyId"): {"min": 1},
    ("ScanInput", "TotalSegments"): {"max": 1_000_000},
    ("ListStreamsInput", "Limit"): {"max": 100},
    ("DescribeStreamInput", "Limit"): {"max": 100},
    ("GetRecordsInput", "Limit"): {"max": 1000},
}

# Numbers whose errors do not repeat the value, by structure and member.
VALUE_NOT_SHOWN = frozenset({("ListStreamsInput", "Limit")})

# Shapes whose bounds have special messages and are checked elsewhere.
UNCHECKED = frozenset(
    {"AttributeName", "ExpressionAttributeNameVariable", "TableArn", "TableClass", "TagKeyString", "TagValueString"}
)

# Names whose length error precedes their pattern error. All others have the reverse order.
LENGTH_FIRST = frozenset({"IndexName"})

# Required members with a special message when they are missing.
OWN_TEXT: dict[str, frozenset[str]] = {"Tag": frozenset({"Key", "Value"})}

# The order in which failed members are listed, where it is not the model's. Members not named follow in the model's.
MEMBER_ORDER: dict[str, tuple[str, ...]] = {
    "CreateTableInput": (
        "BillingMode", "ProvisionedThroughput", "KeySchema", "AttributeDefinitions", "GlobalSecondaryIndexes",
    ),
    "AttributeDefinition": ("AttributeType", "AttributeName"),
    "ProvisionedThroughput": ("WriteCapacityUnits", "ReadCapacityUnits"),
    "TimeToLiveSpecification": ("AttributeName", "Enabled"),
    "PutItemInput": (
        "ReturnValues", "ConditionalOperator", "Item", "ReturnValuesOnConditionCheckFailure", "ReturnConsumedCapacity",
        "ReturnItemCollectionMetrics",
    ),
    "UpdateItemInput": (
        "ReturnConsumedCapacity", "ReturnValues", "ConditionalOperator", "ReturnValuesOnConditionCheckFailure",
        "ReturnItemCollectionMetrics", "Expected", "Key",
    ),
    "DeleteItemInput": (
        "ReturnValues", "ConditionalOperator", "ReturnValuesOnConditionCheckFailure", "ReturnConsumedCapacity",
        "ReturnItemCollectionMetrics", "Expected", "Key",
    ),
}  # fmt: skip

ENUM_CONSTRAINT = "Member must satisfy enum value set"

# Python's equivalents of those Java patterns in the model that cannot be used as they are.
PATTERNS: dict[str, str] = {
    r"^[a-z0-9A-Z]+[\.\-\w]*[a-z0-9A-Z]+$": "[a-z0-9A-Z][a-z0-9A-Z_.-]*[a-z0-9A-Z]",  # the original takes cubic time
    r"\p{Print}+": r"[\x20-\x7e]+",
    r"[\u0020-\uD7FF\uE000-\uFFFD\uD800\uDC00-\uDBFF\uDFFF\r\n\t]*": (
        "[ -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff\r\n\t]*"
    ),
}

# Operations on tables word a missing or short TableName differently from those on items.
TABLE_OPERATIONS = frozenset({"CreateBackup", "CreateTable", "DeleteTable", "DescribeTable", "UpdateTable"})
TABLE_NAME_LENGTH_MIN = 3

# Operations whose TableName may be omitted.
OPTIONAL_TABLE = frozenset({"ListBackups", "ListContributorInsights"})
