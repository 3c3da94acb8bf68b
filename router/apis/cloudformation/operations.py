"""Registers CloudFormation's API and its IAM permissions. The code for stacks is imported on first use.

A stack's tags and full ARN must be read from storage. So a permission has a `look_up`, whose result takes its place if
a policy depends on them.
"""

from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from trizone.api.arns import Arns
from trizone.api.shapes.validation import compile_service
from trizone.cluster.runtime.imports import LazyMapping
from trizone.router.access.permissions import request_tags
from trizone.router.apis.cloudformation import names
from trizone.router.apis.cloudformation.protocol import CloudFormationProtocol
from trizone.router.apis.cloudformation.shapes import INPUTS, SERVICE
from trizone.router.core.access_request import AccessRequest, Need
from trizone.router.core.api import Api, OperationSpec, deferred
from trizone.router.core.context import RequestContext

PREFIX: Final = "cloudformation:"


def _spec(name: str) -> OperationSpec:
    from trizone.router.apis.cloudformation.handlers import handle

    return OperationSpec(deferred(partial(handle, name)), _permissions)


def _permissions(action: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the permissions that a request needs on its stack.

    What a stack then does to tables needs the same permissions as if the caller did it.
    """
    if not (name := names.stack_name(body)):
        yield AccessRequest(action, "*")
        if action == f"{PREFIX}DescribeStacks":
            yield AccessRequest(f"{PREFIX}ListStacks", "*")
        return
    values = {f"{PREFIX}changesetname": names.name_in(body["ChangeSetName"])} if "ChangeSetName" in body else {}
    arn = names.arn(arns.region, arns.account_id, "stack", name, "*")
    access = AccessRequest(action, arn, details=request_tags(body, values))
    # Only the stored stack shows whether new tags replace others, which takes a permission of its own.
    yield access._replace(look_up=partial(_on_stored_stack, access, body), is_known="Tags" not in body)
    if body.get("Tags"):
        details = request_tags(body, {f"{PREFIX}createaction": action.removeprefix(PREFIX)})
        tagging = AccessRequest(f"{PREFIX}TagResource", arn, details=details)
        yield tagging._replace(look_up=partial(_on_stored_stack, tagging, {"StackName": body["StackName"]}))


async def _on_stored_stack(access: AccessRequest, body: dict[str, Any], context: RequestContext) -> list[AccessRequest]:
    """Return the access with the stack's tags, also under its whole ARN, and the removal of tags that it implies."""
    from trizone.router.apis.cloudformation.request import StackRequest

    if (stack := await StackRequest(body, context).find()) is None:
        return [access]
    found = [access._replace(tags=stack.input.tags)]
    if "Tags" in body and (removed := stack.input.tags.keys() - {each["Key"] for each in body["Tags"]}):
        details = request_tags({"TagKeys": sorted(removed)})
        found.append(found[0]._replace(action=f"{PREFIX}UntagResource", details=details))
    return [*found, *(each._replace(resource=stack.id, need=Need.OPTIONAL) for each in found)]


CLOUDFORMATION = Api(
    "cloudformation",
    CloudFormationProtocol(),
    compile_service(SERVICE, PREFIX),
    LazyMapping(INPUTS, _spec),
)
