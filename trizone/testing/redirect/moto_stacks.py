"""Creates, updates and deletes on Trizone the tables that moto's CloudFormation deploys.

moto keeps an empty table of the same name, because its stack needs one for `Ref`, `Fn::GetAtt` and event sources.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from json import dumps
from typing import Any, Final, TypeAlias

from trizone.testing.redirect.child import ServerProcess
from trizone.testing.redirect.patches import Patches

TABLE: Final = "AWS::DynamoDB::Table"
MODELS: Final = "moto.dynamodb.models"
PARSING: Final = "moto.cloudformation.parsing"
_KEPT_ATTRIBUTES: Final = ("Type", "DeletionPolicy", "UpdateReplacePolicy")
_Method: TypeAlias = Callable[..., Any]
_Resource: TypeAlias = dict[str, Any]


class MotoStacks:
    """The patches that mirror the tables of moto's stacks on the test server.

    They do nothing while `is_off()`, when the test is left to moto. A change that Trizone refuses happens only in moto,
    and `warn` gets the reason.
    """

    def __init__(
        self, server: ServerProcess, patches: Patches, is_off: Callable[[], bool], warn: Callable[[str], None]
    ) -> None:
        self._server = server
        self._is_off = is_off
        self._warn = warn
        patches.wrap(MODELS, "Table.create_from_cloudformation_json", self._create)
        patches.wrap(MODELS, "Table.delete", self._delete)
        patches.wrap(PARSING, "parse_and_update_resource", self._update)

    def _create(
        self, original: _Method, model: type, name: str, resource: _Resource, account: str, region: str, **others: Any
    ) -> Any:
        """Create the table on the server and then in moto, whose copy gets the label of the real stream."""
        stream_label = None if self._is_off() else self._deploy(name, resource, region, others.get("earlier_name"))
        if stream_label is not None:  # the server has deployed it, with or without a stream
            # A DeleteTable of the suite reaches only Trizone, so moto may still have an old table of this name.
            _motos_tables(account, region).pop(name, None)
        table = original(model, name, resource, account, region, **others)
        if stream_label:
            table.latest_stream_label = stream_label
        return table

    def _update(
        self, original: _Method, logical_id: str, resource: _Resource, resources: Any, account_id: str, region_name: str
    ) -> Any:
        """Update a table by deploying it again. moto itself ignores the update, and drops the table from its stack."""
        is_mirrored = not self._is_off() and resource.get("Type") == TABLE
        old = resources[logical_id] if is_mirrored else None
        if old is None:
            return original(logical_id, resource, resources, account_id=account_id, region_name=region_name)
        model, resolved, name = sys.modules[PARSING].parse_resource_and_generate_name(logical_id, resource, resources)
        properties = resolved["Properties"]
        if "TableName" not in properties and properties.get("KeySchema") == old.schema:
            name = old.name  # only a table that is replaced gets a newly generated name
        _motos_tables(account_id, region_name).pop(old.name, None)
        # This calls the patch `_create`, which passes `earlier_name` on so that the server updates that table.
        new = model.create_from_cloudformation_json(name, resolved, account_id, region_name, earlier_name=old.name)
        new.logical_resource_id = logical_id
        new.type = TABLE  # for moto 4
        new.cf_resource_type = TABLE
        return new

    def _delete(self, original: _Method, table: Any, account: str, region: str) -> None:
        original(table, account, region)
        if not self._is_off():
            try:
                self._server.call("delete_stack_table", region=region, name=table.name)
            except ValueError as error:
                self._warn(f"the table {table.name} of moto's CloudFormation was not deleted. {error}")

    def _deploy(self, name: str, resource: _Resource, region: str, earlier_name: str | None) -> str | None:
        """Deploy the table. Return its stream's label, "" if it has none, or None if Trizone refuses the table."""
        table: _Resource = {key: resource[key] for key in _KEPT_ATTRIBUTES if key in resource}
        table["Properties"] = resource["Properties"] | {"TableName": name}
        try:
            arguments = {"name": name, "resource": dumps(table, default=str), "earlier_name": earlier_name}
            return str(self._server.call("deploy_stack_table", region=region, **arguments))
        except ValueError as error:
            self._warn(f"the table {name} of moto's CloudFormation was not deployed. {error}")
            return None


def _motos_tables(account: str, region: str) -> Any:
    return sys.modules[MODELS].dynamodb_backends[account][region].tables
