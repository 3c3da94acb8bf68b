"""Dispatches each CloudFormation operation to the function that implements it."""

from typing import Final

from trizone.router.apis.cloudformation import changes, descriptions
from trizone.router.apis.cloudformation.request import Body, StackRequest
from trizone.router.core.context import RequestContext

_HANDLERS: Final = {
    "CreateChangeSet": changes.create_change_set,
    "CreateStack": changes.create_stack,
    "DeleteChangeSet": changes.delete_change_set,
    "DeleteStack": changes.delete_stack,
    "DescribeChangeSet": descriptions.describe_change_set,
    "DescribeStackEvents": descriptions.describe_stack_events,
    "DescribeStackResource": descriptions.describe_stack_resource,
    "DescribeStackResources": descriptions.describe_stack_resources,
    "DescribeStacks": descriptions.describe_stacks,
    "ExecuteChangeSet": changes.execute_change_set,
    "GetTemplate": descriptions.get_template,
    "GetTemplateSummary": descriptions.get_template_summary,
    "ListChangeSets": descriptions.list_change_sets,
    "ListExports": descriptions.list_exports,
    "ListStackResources": descriptions.list_stack_resources,
    "ListStacks": descriptions.list_stacks,
    "UpdateStack": changes.update_stack,
    "UpdateTerminationProtection": changes.update_termination_protection,
    "ValidateTemplate": descriptions.get_template_summary,
}


async def handle(name: str, body: Body, context: RequestContext) -> Body:
    """Run the operation of this name, and return the members of its response. Raises ApiError."""
    return await _HANDLERS[name](StackRequest(body, context))
