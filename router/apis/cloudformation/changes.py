"""The operations that change stacks and change sets. All raise ApiError.

A deployment is first *planned* (`request.py`), and then runs in the background (`router/stacks/`). The names and ids of
its new resources derive from a random `seed`, so planning again gives the same ones. A stack's `generation` rises with
each operation, which makes earlier change sets obsolete. To *adopt* is to make an existing table part of the stack. A
stack is saved by compare-and-set, so `save` and `begin` return False if another request was first.
"""

from collections import Counter
from typing import Final

from trizone.api.stacks.losses import ItemGuard, TableLoss, at_risk, losses_by_deletion
from trizone.api.stacks.model import REVIEW, TOKENS_KEPT, ChangeSet, Stack, StackPlan
from trizone.api.stacks.planning import export_conflict, obsolete
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.reasons import Reason
from trizone.router.apis.cloudformation import names
from trizone.router.apis.cloudformation.descriptions import execution_status
from trizone.router.apis.cloudformation.request import Body, PlannedInput, StackRequest
from trizone.router.stacks.deployment import DeploymentOrder, StackDeployment
from trizone.router.stacks.operation import StackOperation

_NOT_UPDATABLE: Final = ("ROLLBACK_COMPLETE", "ROLLBACK_FAILED", "DELETE_COMPLETE")


async def create_stack(request: StackRequest) -> Body:
    """CreateStack."""
    body = request.body
    if "OnFailure" in body and body.get("DisableRollback"):
        raise validation("You can specify either DisableRollback or OnFailure, but not both.")
    if (stack := await request.find()) is not None:
        if await _is_repeated(request, stack):
            return {"StackId": stack.id}
        raise _exists(request)
    stack, seed = _new_stack(request), request.context.new_id()
    stack.is_protected = body.get("EnableTerminationProtection", False)
    planned = await request.plan(stack, await request.input(stack.input), seed)
    await request.store.prepare_new()
    if not await _deploy(request, stack, planned, seed, body.get("OnFailure", "")):
        raise _exists(request)
    return {"StackId": stack.id}


async def update_stack(request: StackRequest) -> Body:
    """UpdateStack."""
    stack, seed = await request.stack(), request.context.new_id()
    if not await _is_repeated(request, stack):
        _check_updatable(stack)
        planned = await request.plan(stack, await request.input(stack.input), seed)
        if planned.plan.is_empty:
            raise validation("No updates are to be performed.")
        stack.change_set = ""
        if not await _deploy(request, stack, planned, seed, ""):
            raise _overtaken(stack)
    return {"StackId": stack.id}


async def delete_stack(request: StackRequest) -> Body:
    """DeleteStack. As on AWS, a missing stack is no error."""
    stack, retained = await request.find(), request.body.get("RetainResources", ())
    if stack is None or stack.status in ("DELETE_IN_PROGRESS", "DELETE_COMPLETE") or await _is_repeated(request, stack):
        return {}
    if stack.is_protected:
        raise validation(f"Stack [{stack.name}] cannot be deleted while TerminationProtection is enabled")
    if stack.is_busy:
        raise validation(f"Stack [{stack.name}] cannot be deleted while in status {stack.status}")
    if retained and stack.status != "DELETE_FAILED":
        raise validation(
            f"Invalid operation on stack [{stack.id}]. When you delete a stack, specify which resources to retain only "
            "when the stack is in the DELETE_FAILED state."
        )
    if unknown := set(retained) - {each.logical_id for each, _ in obsolete(stack)}:
        raise validation(f"The stack has no resource {min(unknown)} to retain.")
    if any(each.export for each in stack.outputs) and (reason := export_conflict(stack, [], await request.others())):
        raise validation(stack.input.hide(reason))
    doomed = [each for each, retains in obsolete(stack) if not retains and each.logical_id not in retained]
    site = request.calls.site()
    operation = await _operation(request, stack, [loss for each in doomed for loss in losses_by_deletion(each, site)])
    is_forced = request.body.get("DeletionMode") == "FORCE_DELETE_STACK"
    stack.change_set = ""
    if not await operation.begin("DELETE_IN_PROGRESS", lambda: operation.delete_stack(retained, is_forced=is_forced)):
        raise _overtaken(stack)
    return {}


async def update_termination_protection(request: StackRequest) -> Body:
    """UpdateTerminationProtection."""
    stack = await request.stack()
    if stack.is_busy or stack.status == "DELETE_COMPLETE":
        raise _wrong_state(stack)
    stack.is_protected = request.body["EnableTerminationProtection"]
    if not await request.store.save(stack):
        raise _overtaken(stack)
    return {"StackId": stack.id}


async def create_change_set(request: StackRequest) -> Body:
    """CreateChangeSet. It is complete when the answer leaves."""
    body, store, context = request.body, request.store, request.context
    names.check_new(name := body["ChangeSetName"], "changeSetName")
    stack = await request.find()
    if stack is not None and (known := await store.change_set(stack, name)) is not None:
        if known.token and known.token == await request.token():
            return {"Id": known.id, "StackId": stack.id}
        if known.generation == stack.generation:
            raise _exists(request, f"ChangeSet [{name}]")
        await store.drop_change_sets(stack, [known])
    if body.get("ChangeSetType") != "CREATE":
        if stack is None:
            raise validation(f"Stack [{request.name}] does not exist", Reason.NO_SUCH_STACK)
        if body.get("OnStackFailure") == "DELETE":
            raise validation("OnStackFailure can be DELETE only if the ChangeSetType is CREATE.")
        _check_updatable(stack)
    elif stack is not None and stack.status != REVIEW:
        raise validation(
            f"Stack [{stack.name}] already exists and cannot be created again with the changeSet [{name}]."
        )
    stack, seed = stack or _new_stack(request), context.new_id()
    adopts = body.get("ImportExistingResources", False)
    planned = await request.plan(stack, await request.input(stack.input), seed, adopts=adopts)
    await request.count_items(stack, planned)
    # A stack without a revision has never been saved.
    if not stack.revision:
        await store.prepare_new()
        stack.report(REVIEW, stack.created, "User Initiated")
        if not await store.save(stack):
            raise _exists(request)
    arn, now = request.arn("changeSet", name, seed, stack.name), context.clock.wall()
    added = ChangeSet(name, arn, now, stack.generation, seed, planned.wanted, planned.plan, token=await request.token())
    added.description, added.on_failure = body.get("Description", ""), body.get("OnStackFailure", "")
    added.adopts = adopts
    if not await store.add_change_set(stack, added):
        raise _exists(request, f"ChangeSet [{name}]")
    return {"Id": arn, "StackId": stack.id}


async def execute_change_set(request: StackRequest) -> Body:
    """ExecuteChangeSet. It plans again, with this caller and today's tables."""
    stack, change_set = await request.change_set()
    if await _is_repeated(request, stack):
        return {}
    if (status := execution_status(stack, change_set)) != "AVAILABLE":
        reason = f"ChangeSet [{change_set.id}] cannot be executed in its current execution status of [{status}]"
        raise ApiError("InvalidChangeSetStatus", reason)
    planned = await request.plan(stack, change_set.input, change_set.seed, adopts=change_set.adopts)
    if planned.plan.adopted_ids != change_set.plan.adopted_ids:
        raise ApiError("InvalidChangeSetStatus", "A table that the change set adopts has changed; create a new one.")
    if unseen := _deletions(planned.plan) - _deletions(change_set.plan):
        raise ApiError("InvalidChangeSetStatus", f"The change set would now delete {min(unseen)}; create a new one.")
    stack.change_set = change_set.id
    if not await _deploy(request, stack, planned, change_set.seed, change_set.on_failure):
        raise _overtaken(stack)
    return {}


async def delete_change_set(request: StackRequest) -> Body:
    """DeleteChangeSet. A missing one is no error."""
    try:
        stack, change_set = await request.change_set()
    except ApiError as error:
        if error.type == "ChangeSetNotFound":
            return {}
        raise
    await request.store.drop_change_sets(stack, [change_set])
    return {}


def _deletions(plan: StackPlan) -> Counter[str]:
    """Count the tables and replicas that the plan deletes, by a text that names each."""
    tables = Counter(each.logical_id for each in plan.changes if each.deletes_table)
    return tables + Counter(
        f"{each.logical_id} in {region}" for each in plan.changes for region in each.deleted_regions
    )


async def _deploy(request: StackRequest, stack: Stack, planned: PlannedInput, seed: str, on_failure: str) -> bool:
    """Start the planned deployment, and wait briefly for its end. Return False if another operation was first."""
    body = request.body
    on_failure = on_failure or ("DO_NOTHING" if body.get("DisableRollback") else "ROLLBACK")
    retains = not body.get("RetainExceptOnCreate")
    # From now on, only the tables that the plan has shown may be adopted.
    request.calls.adoption = request.calls.adoption._replace(is_open=False, table_ids=planned.plan.adopted_ids)
    order = DeploymentOrder(planned.wanted, planned.template, planned.plan, seed, on_failure, retains)
    return await StackDeployment(await _operation(request, stack, planned.doomed), order).begin()


async def _operation(request: StackRequest, stack: Stack, doomed: list[TableLoss]) -> StackOperation:
    """Record the request's token in the stack, and return an operation that may delete the `doomed` tables.

    With KeepItems, tables are checked now, when a refusal changes nothing, and again before their deletion.
    """
    guard = ItemGuard(request.body.get("KeepItems", False), frozenset(request.body.get("ConfirmedLosses", ())))
    sentence, keys = at_risk([(each, await request.calls.has_items(each)) for each in guard.covered(doomed)])
    if keys:
        raise ApiError("TableHasItems", stack.input.hide_in_value(sentence), details=[{"AtRisk": keys}])
    stack.token = request.body.get("ClientRequestToken", "")
    if token := await request.token():
        stack.tokens = dict([*stack.tokens.items(), (token, request.context.operation)][-TOKENS_KEPT:])
    return StackOperation(stack, request.store, request.calls, guard)


async def _is_repeated(request: StackRequest, stack: Stack) -> bool:
    """Return whether the request is a retry, by its token. Raises ApiError if another operation used that token."""
    operation = stack.tokens.get(token := await request.token())
    if operation not in (None, request.context.operation):
        raise ApiError("TokenAlreadyExistsException", f"The token {token} was used for another operation.")
    return operation is not None


def _new_stack(request: StackRequest) -> Stack:
    names.check_new(name := request.body["StackName"], "stackName")
    return Stack(name, request.arn("stack", name, request.context.new_id()), request.context.clock.wall())


def _check_updatable(stack: Stack) -> None:
    if stack.status.endswith("_IN_PROGRESS") or stack.status in _NOT_UPDATABLE:
        raise _wrong_state(stack)


def _wrong_state(stack: Stack) -> ApiError:
    return validation(f"Stack:{stack.id} is in {stack.status} state and can not be updated.")


def _overtaken(stack: Stack) -> ApiError:
    return validation(f"Another operation on the stack {stack.name} was first; try again when it has ended.")


def _exists(request: StackRequest, subject: str = "") -> ApiError:
    return ApiError("AlreadyExistsException", f"{subject or f'Stack [{request.name}]'} already exists")
