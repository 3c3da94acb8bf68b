"""Detects deployed tables whose names depend on how earlier versions of Trizone read a project's settings.

Before 0.5.0, Trizone read samconfig.toml and `.env` files differently from SAM and Serverless. That earlier reading and
the corrected one may give a table different names. A table whose name changes is replaced by an empty one, so such a
stack keeps the earlier reading.

All mappings of table names here are by logical id. An empty name is a generated one, which fits any deployed name.
"""

from collections.abc import Mapping

from trizone.formats.templates import kinds
from trizone.formats.templates.document import TemplateDocument
from trizone.formats.templates.names import Exports
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, all_pending


def table_names(
    document: TemplateDocument, scope: StackScope, parameters: Mapping[str, str], exports: Exports
) -> dict[str, str]:
    """Return each table's name by its logical id, or "" for a generated one. A faulty template has no tables."""
    try:
        template = StackTemplate(document, scope, parameters, exports)
        tables = (key for key, each in template.resources.items() if each.type in (kinds.TABLE, kinds.GLOBAL_TABLE))
        return {key: str(template.properties(key, all_pending).get("TableName") or "") for key in tables}
    except TemplateError:
        return {}


def kept_names(deployed: Mapping[str, str], earlier: Mapping[str, str], corrected: Mapping[str, str]) -> list[str]:
    """Describe the deployed tables that fit the earlier reading, and that the corrected one would replace or delete."""
    descriptions = []
    for logical_id, name in deployed.items():
        earlier_name = earlier.get(logical_id)
        corrected_name = corrected.get(logical_id)
        if earlier_name in (name, "") and corrected_name not in (name, earlier_name):
            descriptions.append(f"{name} instead of {corrected_name}" if corrected_name else name)
    return descriptions


def keeps_all(deployed: Mapping[str, str], names: Mapping[str, str]) -> bool:
    """Return whether a reading that gives these names has each deployed table."""
    return all(names.get(key) in (name, "") for key, name in deployed.items())
