"""Tells AWS, Trizone and other servers apart, for the commands that write items in bulk."""

from collections.abc import Mapping
from typing import Final, Literal

from trizone.api.http.messages import CLUSTER_HEADER
from trizone.errors import CommandError
from trizone.toolkit.client.identity import aws_region_in
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

_AWS_REQUEST_ID_END: Final = "KQNSO5AEMVJF66Q9ASUAAJG"
"""How DynamoDB's request ids end in public logs from 2018 to 2025. Those responses also have `Server: Server`."""


def server_kind(host: str, headers: Mapping[str, str] = {}) -> Literal["aws", "trizone", "other"]:
    """Return what a server is, by its name and the headers of its response to `GET /`, with names in lower case.

    A tunnel hides the name, and a proxy may replace the header Server, so each kind has two signs in the headers. The
    body is no sign, because emulators imitate it.
    """
    if aws_region_in(host):
        return "aws"
    if CLUSTER_HEADER in headers or headers.get("server") == "Trizone":
        return "trizone"
    has_aws_id = headers.get("x-amzn-requestid", "").endswith(_AWS_REQUEST_ID_END)
    return "aws" if has_aws_id or headers.get("server") == "Server" else "other"


def check_not_aws(endpoint: Endpoint, headers: Mapping[str, str] = {}) -> None:
    """Raise CommandError if the endpoint is AWS. Without `headers`, only its name can tell."""
    if server_kind(endpoint.host, headers) == "aws":
        raise CommandError(
            f"The destination {endpoint} is DynamoDB on AWS, so nothing was written; if you mean to write there, "
            "give the command --write-to-aws."
        )


def warn_unless_trizone(endpoint: Endpoint, headers: Mapping[str, str], on_progress: ProgressCallback) -> None:
    """Report a warning if the endpoint, which answered with `headers`, is not Trizone."""
    if (kind := server_kind(endpoint.host, headers)) != "trizone":
        what = "DynamoDB on AWS; the writes have no limit, and cost money" if kind == "aws" else "not Trizone"
        on_progress(ProgressEvent("warning", f"The destination {endpoint} is {what}."))
