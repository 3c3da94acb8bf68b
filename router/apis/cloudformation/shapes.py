"""The members of requests: those of CloudFormation's service model, and Trizone's own.

`KeepItems` refuses to delete items, except for the `ConfirmedLosses`: keys from the `AtRisk` of a plan or a refusal.
`KeepParameters` keeps the values of omitted parameters, unless they were their defaults.

A member in `INPUTS` is applied, or ignored if it concerns what Trizone lacks, such as IAM resources or nested stacks.
All others are refused.
"""

from typing import Any, Final


def _structure(members: str, required: str = "") -> dict[str, Any]:
    """Return a structure with these optional and required members, whose names are separated by spaces.

    Each member's shape is the entry of its name in `SHAPES`.
    """
    names = (*required.split(), *members.split())
    return {"type": "structure", "required": required.split(), "members": {name: name for name in names}}


def _list(member: str, most: int) -> dict[str, Any]:
    return {"type": "list", "member": member, "max": most}


def _text(most: int) -> dict[str, Any]:
    return {"type": "string", "min": 1, "max": most}


def _choice(*values: str) -> dict[str, Any]:
    return {"type": "string", "enum": list(values)}


_DEPLOYING: Final = "TemplateBody Parameters Tags Capabilities"
_EXECUTING: Final = "ClientRequestToken DisableRollback RetainExceptOnCreate"
INPUTS: Final = {
    "CreateStack": _structure(
        f"{_DEPLOYING} {_EXECUTING} OnFailure EnableTerminationProtection TimeoutInMinutes", "StackName"
    ),
    "UpdateStack": _structure(f"{_DEPLOYING} {_EXECUTING} UsePreviousTemplate KeepItems", "StackName"),
    "DeleteStack": _structure("RetainResources ClientRequestToken DeletionMode KeepItems ConfirmedLosses", "StackName"),
    "DescribeStacks": _structure("StackName NextToken"),
    "ListStacks": _structure("StackStatusFilter NextToken"),
    "CreateChangeSet": _structure(
        f"{_DEPLOYING} UsePreviousTemplate ChangeSetType Description ClientToken OnStackFailure IncludeNestedStacks "
        "ImportExistingResources KeepParameters",
        "StackName ChangeSetName",
    ),
    "DescribeChangeSet": _structure("StackName NextToken IncludePropertyValues", "ChangeSetName"),
    "ExecuteChangeSet": _structure(f"StackName {_EXECUTING} KeepItems ConfirmedLosses", "ChangeSetName"),
    "DeleteChangeSet": _structure("StackName", "ChangeSetName"),
    "ListChangeSets": _structure("NextToken", "StackName"),
    "DescribeStackEvents": _structure("NextToken", "StackName"),
    "DescribeStackResource": _structure("", "StackName LogicalResourceId"),
    "DescribeStackResources": _structure("LogicalResourceId", "StackName"),
    "ListStackResources": _structure("NextToken", "StackName"),
    "GetTemplate": _structure("StackName ChangeSetName TemplateStage"),
    "GetTemplateSummary": _structure("StackName TemplateBody"),
    "ValidateTemplate": _structure("", "TemplateBody"),
    "ListExports": _structure("NextToken"),
    "UpdateTerminationProtection": _structure("", "StackName EnableTerminationProtection"),
}
_FLAGS: Final = (
    *("DisableRollback", "EnableTerminationProtection", "IncludeNestedStacks", "IncludePropertyValues", "KeepItems"),
    *("ImportExistingResources", "KeepParameters", "RetainExceptOnCreate", "UsePreviousTemplate", "UsePreviousValue"),
)
SHAPES: Final[dict[str, dict[str, Any]]] = {
    **INPUTS,
    **{name: {"type": "boolean"} for name in _FLAGS},
    # These have no bounds here, because the error would quote the value.
    **{name: {"type": "string"} for name in ("TemplateBody", "ParameterValue", "ResolvedValue")},
    "Capabilities": _list("Word", 3),
    "ChangeSetName": _text(1_600),
    "ChangeSetType": _choice("CREATE", "UPDATE"),
    "ClientRequestToken": _text(128),
    "ClientToken": _text(128),
    "ConfirmedLosses": _list("Word", 2_000),
    "DeletionMode": _choice("STANDARD", "FORCE_DELETE_STACK"),
    "Description": _text(1_024),
    "Key": _text(128),
    "LogicalResourceId": _text(255),
    "NextToken": _text(1_024),
    "OnFailure": _choice("DO_NOTHING", "ROLLBACK", "DELETE"),
    "OnStackFailure": _choice("DO_NOTHING", "ROLLBACK", "DELETE"),
    "Parameter": _structure("ParameterValue UsePreviousValue ResolvedValue", "ParameterKey"),
    "ParameterKey": _text(255),
    "Parameters": _list("Parameter", 200),
    "RetainResources": _list("Word", 500),
    "StackName": _text(1_600),
    "StackStatusFilter": _list("Word", 50),
    "Tag": _structure("", "Key Value"),
    "Tags": _list("Tag", 50),
    "TemplateStage": _choice("Original", "Processed"),
    "TimeoutInMinutes": {"type": "integer", "min": 1},
    "Value": {"type": "string", "max": 256},
    "Word": _text(255),
}
SERVICE: Final = {"operations": {name: name for name in INPUTS}, "shapes": SHAPES}

REFUSED: Final = {
    "TemplateURL": "Trizone fetches nothing; send the template as TemplateBody.",
    "RoleARN": "A stack acts with its caller's own permissions.",
    "NotificationARNs": "Trizone has no SNS.",
    "RollbackConfiguration": "Trizone has no CloudWatch alarms.",
    "PhysicalResourceId": "Name the stack and the logical id.",
    "ResourcesToImport": "To adopt tables, create a change set with ImportExistingResources.",
}
"""Why some of the other members are refused. They are harmless if they are empty or false."""
