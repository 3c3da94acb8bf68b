"""Chooses the credentials and region for an endpoint that may be DynamoDB itself."""

import ipaddress
import os
import re
from collections.abc import Callable
from typing import Any

from trizone.errors import CommandError
from trizone.toolkit.client.target import Endpoint

type Identity = Callable[[], dict[str, str]]
"""Gives the AWS variables for the next request, since temporary credentials are renewed. Raises CommandError."""
_LOCAL_SUFFIXES = (".localhost", ".local", ".localdomain", ".internal", ".localhost.localstack.cloud")
_AWS_DOMAINS = (
    "amazonaws.com",
    "api.aws",
    "amazonaws.com.cn",
    "api.amazonwebservices.com.cn",
    "amazonaws.eu",
    "api.amazonwebservices.eu",
    "c2s.ic.gov",
    "api.aws.ic.gov",
    "sc2s.sgov.gov",
    "api.aws.scloud",
    "cloud.adc-e.uk",
    "api.cloud-aws.adc-e.uk",
    "csp.hci.ic.gov",
    "api.aws.hci.ic.gov",
)
"""The domains of all AWS partitions, from botocore's partitions.json. Customers' own hosts have names there too."""
_AWS_HOST = re.compile(
    r"(?:^|\.)(?:dynamodb|ddb)(?:-fips)?\.([a-z]{2,4}(?:-[a-z]+)+-[0-9]+)\.(?:vpce\.)?"
    rf"(?:{'|'.join(map(re.escape, _AWS_DOMAINS))})\.?$"
)


def is_local(host: str) -> bool:
    """Return whether the host is this machine, a container or a private address, without asking a name server."""
    try:
        return ipaddress.ip_address(host).is_private
    except ValueError:
        return "." not in host or f".{host}".rstrip(".").endswith(_LOCAL_SUFFIXES)


def aws_region_in(host: str) -> str | None:
    """Return the region in the name of one of DynamoDB's own hosts, and None for any other name."""
    found = _AWS_HOST.search(host.lower())
    return found[1] if found else None


def identity_for(source: Endpoint, region: str | None, key: str | None, profile: str | None, *, aws: bool) -> Identity:
    """Choose the credentials and region for an endpoint. Raises CommandError.

    The AWS SDK looks them up if `aws` or `profile` asks for that, or for DynamoDB itself over HTTPS. Any other endpoint
    gets `key`, the environment's key, or a dummy.
    """
    in_host = aws_region_in(source.host)
    region = region or in_host or os.environ.get("AWS_REGION")
    if aws or profile or (in_host and source.scheme == "https" and not key):
        return _from_sdk(profile, region)
    own_key = os.environ.get("AWS_ACCESS_KEY_ID")
    secret = os.environ.get("AWS_SECRET_ACCESS_KEY") if key in (None, own_key) else None
    region = region or os.environ.get("AWS_DEFAULT_REGION")
    return lambda: _variables(key or own_key or "any", secret or "any", None, region)


def _from_sdk(profile: str | None, region: str | None) -> Identity:
    try:
        from botocore.session import Session
    except ImportError:
        from trizone.toolkit.local.extras import needs_extra

        raise CommandError(needs_extra("AWS credentials need", "aws")) from None
    return SdkIdentity(lambda: Session(profile=profile), region)


class SdkIdentity:
    """The `Identity` that the AWS SDK finds. The SDK itself renews only credentials whose expiry it knows."""

    def __init__(self, new_session: Callable[[], Any], region: str | None) -> None:
        self._new_session = new_session
        self._session = new_session()
        self._region = region

    def __call__(self) -> dict[str, str]:
        """Return the AWS variables for the next request."""
        from botocore.exceptions import BotoCoreError, ClientError

        try:
            if (credentials := self._session.get_credentials()) is None:
                raise CommandError("No AWS credentials were found; sign in, or name a profile.")
            key, secret, token, *_ = credentials.get_frozen_credentials()
            return _variables(key, secret, token, self._region or self._session.get_config_variable("region"))
        except (BotoCoreError, ClientError, OSError, RuntimeError, ValueError) as error:
            raise CommandError(f"The AWS credentials cannot be loaded: {str(error).rstrip('.')}.") from None

    def renew(self) -> None:
        """Look the credentials up again, as after a tool has written new ones to a profile."""
        self._session = self._new_session()


def _variables(key: str, secret: str, token: str | None, region: str | None) -> dict[str, str]:
    return {
        "AWS_ACCESS_KEY_ID": key,
        "AWS_SECRET_ACCESS_KEY": secret,
        "AWS_SESSION_TOKEN": token or "",
        "AWS_REGION": region or "us-east-1",
    }
