"""Reads the name of a table from a request, which may give its ARN instead. Pure."""


def table_name(name: str) -> str:
    """Return the plain name for a table's name or ARN (arn:aws:dynamodb:REGION:ACCOUNT:table/NAME)."""
    if name.startswith("arn:"):
        return name.partition(":table/")[2].partition("/")[0]
    return name
