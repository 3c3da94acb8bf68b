"""Puts orders into the README's table without retries, and counts the outcomes. One customer places half of them.

python examples/put_orders.py 1000
"""

import argparse
import os
import uuid
from collections import Counter

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError, EndpointConnectionError


def main() -> None:
    """Print how many puts were stored, and how many failed with each error."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("orders", type=int)
    client = boto3.client(
        "dynamodb",
        endpoint_url=os.environ.get("AWS_ENDPOINT_URL", "http://127.0.0.1:8000"),
        region_name="us-east-1",
        aws_access_key_id="any",
        aws_secret_access_key="any",
        config=Config(retries={"total_max_attempts": 1}),
    )
    outcomes = Counter[str]()
    for number in range(parser.parse_args().orders):
        item = {"PK": {"S": f"USER#{number if number % 2 else 1}"}, "SK": {"S": f"ORDER#{uuid.uuid4()}"}}
        try:
            client.put_item(TableName="orders", Item=item)
        except ClientError as error:
            outcomes[error.response["Error"]["Code"]] += 1
        except EndpointConnectionError as error:
            raise SystemExit(error) from error
        else:
            outcomes["stored"] += 1
    print(", ".join(f"{count} {outcome}" for outcome, count in outcomes.items()))


if __name__ == "__main__":
    main()
