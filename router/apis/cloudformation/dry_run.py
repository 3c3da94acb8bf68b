"""Checks a stack's request with the operations' own rules and without effect, so that a plan shows what must fail."""

from copy import deepcopy
from typing import Any, Final

from msgspec.structs import replace

from trizone.api.arns import Arns
from trizone.api.mapping_options import new_mapping
from trizone.api.tables.attachments import attachments_of
from trizone.dynamo.table import Table
from trizone.router.access.resource_policies import check_enforceable, check_policy
from trizone.router.apis.dynamodb import DYNAMODB, create_table, update_table, update_time_to_live
from trizone.router.apis.lambda_.operations import LAMBDA
from trizone.router.apis.scaling.operations import SCALING
from trizone.router.core.api import operations_by_name
from trizone.router.core.context import RequestContext
from trizone.router.tables.continuous_backups import check_archive, with_recovery
from trizone.router.tables.strong import check_strong_request

_OPERATIONS: Final = operations_by_name((DYNAMODB, SCALING, LAMBDA))


def dry_run(context: RequestContext, name: str, request: dict[str, Any], table: Table | None) -> Table | None:
    """Validate the request for the operation `name`, and return `table` as it would be afterwards. Raises ApiError.

    `table` is None if there is none. Operations without a case below get only the checks of AWS's service model. A
    table is returned unchanged for them, and for policies and mappings.
    """
    _OPERATIONS[name].shape.validate(body := deepcopy(request))
    match name:
        case "CreateTable":
            new = create_table.table_of(body, context)
            if new.resource_policy:  # an update checks its definition in this way too, with the present table
                check_enforceable(new.resource_policy, table.resource_policy if table else "", context)
            return new
        case "UpdateTable" if table is not None:
            check_strong_request(body, context.region)
            update_table.check_request(body)
            # A `fixed_id` marks the request as a stack's, for which UpdateTable has slightly different rules.
            return update_table.changed_table(table, body, replace(context, fixed_id=table.table_id))
        case "UpdateTimeToLive" if table is not None:
            return update_time_to_live.changed_table(table, body["TimeToLiveSpecification"], context.clock.wall())
        case "UpdateContinuousBackups" if table is not None:
            return with_recovery(table, check_archive(body["PointInTimeRecoverySpecification"], context))
        case "PutResourcePolicy":
            stored = attachments_of(table, body["ResourceArn"]).resource_policy if table else ""
            check_enforceable(check_policy(body["Policy"]), stored, context)
        case "lambda:CreateEventSourceMapping":
            new_mapping(body, "", Arns(context.region, context.account_id))
    return table
