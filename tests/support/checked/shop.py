"""What the programs in this folder share. In them, a comment "finds KIND" marks each line that has a bug."""

import boto3

client = boto3.client("dynamodb", "us-east-1")
resource = boto3.resource("dynamodb", "us-east-1")
table = resource.Table("shop")


def key(sk, pk="p"):
    return {"pk": pk, "sk": sk}


def typed(sk, pk="p"):
    return {"pk": {"S": pk}, "sk": {"S": sk}}
