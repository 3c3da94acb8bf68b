"""Describes a CloudFormation stack that `Cluster.deploy` has deployed. See docs/using/templates.md."""

from dataclasses import dataclass

__all__ = ["DeployedStack"]


@dataclass(frozen=True)
class DeployedStack:
    """The result of deploying a template. Each argument is also an attribute.

    Args:
        name: The stack's name.
        tables: The names of its tables, by their logical ids in the template.
        outputs: The values of the template's outputs, by key.
        skipped: The types of the resources that Trizone did not deploy, by logical id.
        warnings: Sentences about what was left out, left behind or masked.
        changed: False if the stack already matched the template.
    """

    name: str
    tables: dict[str, str]
    outputs: dict[str, str]
    skipped: dict[str, str]
    warnings: list[str]
    changed: bool
