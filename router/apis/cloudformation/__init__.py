"""CloudFormation's operations on stacks and change sets."""
