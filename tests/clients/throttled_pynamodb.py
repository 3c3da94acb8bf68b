"""Writes 200 items of VALUE_BYTES with PynamoDB's default retries. Argument: the endpoint."""

# mypy: ignore-errors
import os
import sys

from pynamodb.attributes import UnicodeAttribute
from pynamodb.models import Model


class Row(Model):
    class Meta:
        table_name = "throttled"
        host = sys.argv[1]
        region = "us-east-1"
        aws_access_key_id = aws_secret_access_key = "any"

    p = UnicodeAttribute(hash_key=True)
    v = UnicodeAttribute()


for number in range(200):
    Row(str(number), v="x" * int(os.environ["VALUE_BYTES"])).save()
