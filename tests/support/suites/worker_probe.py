"""Finds out where clients would send a request, and stops it before it leaves botocore."""

from urllib.parse import urlsplit

import boto3

ENDPOINT = "AWS_ENDPOINT_URL_DYNAMODB"
SESSION = boto3.Session("any", "any", region_name="eu-west-2")
AT_IMPORT = SESSION.client("dynamodb")
NAMING_AWS = SESSION.client("dynamodb", endpoint_url="https://dynamodb.eu-west-2.amazonaws.com")


class StoppedError(BaseException):
    pass


def stop(request, **_):
    raise StoppedError(request.url)


def destination(client=None, operation="list_tables"):
    client = client or SESSION.client("dynamodb")
    client.meta.events.register_first("before-send", stop)
    try:
        getattr(client, operation)()
    except StoppedError as stopped:
        return urlsplit(stopped.args[0]).netloc
    finally:
        client.meta.events.unregister("before-send", stop)


def destinations():
    of_streams = destination(SESSION.client("dynamodbstreams"), "list_streams")
    return {destination(), destination(AT_IMPORT), destination(NAMING_AWS), of_streams}
