"""Writes the audit lines of operators' commands that call auto-admin directly.

Routers audit the changes that they make, because only they know the user. So calls by the cluster's own processes get
no line here.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, Final, NamedTuple

from trizone.cluster.catalog.splits import SPLIT_METHOD, shown_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.monitoring.audit import OK, UNKNOWN, AdminChange, AuditLog, AuditRecord
from trizone.cluster.net.transport import CallingOperator, UnaryHandler, calling_operator
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import admin_pb2, node_pb2, storage_pb2
from trizone.dynamo.access.user import User, decode_user


def _table_change(operation: str, request: admin_pb2.TableRequest, _topology: Topology) -> AdminChange:
    return AdminChange(operation, request.name)


def _user_change(request: admin_pb2.UserRequest, topology: Topology) -> AdminChange:
    new = decode_user(request.definition)
    known = topology.users.get(new.id)
    # A `user_version` of 0 creates the user, which is then compared with a blank one.
    old = known.user if known and request.user_version else User(new.name, 0.0)
    return AdminChange(
        "UpdateUser" if request.user_version else "CreateUser", new.name, ",".join(_differences(old, new))
    )


def _differences(old: User, new: User) -> Iterator[str]:
    """Name the rights, access keys and policies that differ."""
    if old.admin != new.admin:
        yield "admin:granted" if new.admin else "admin:revoked"
    for key in new.keys:
        if (former := old.key(key.id)) is None:
            yield f"key:{key.id}:created"
        elif former != key:
            yield f"key:{key.id}:{'disabled' if key.disabled else 'enabled'}"
    yield from (f"key:{key.id}:deleted" for key in old.keys if new.key(key.id) is None)
    yield from (f"policy:{name}:put" for name, text in new.policies.items() if old.policies.get(name) != text)
    yield from (f"policy:{name}:deleted" for name in old.policies if name not in new.policies)


def _record_change(request: admin_pb2.RecordRequest, _topology: Topology) -> AdminChange | None:
    return (
        AdminChange("PutRecord" if request.record.body else "DeleteRecord", request.record.key)
        if request.write
        else None
    )


def _row_change(request: admin_pb2.RowsRequest, topology: Topology) -> AdminChange | None:
    relayed = storage_pb2.Request.FromString(request.request)
    table = topology.table(relayed.table)
    return None if relayed.HasField("query") else AdminChange("RestoreRow", table.internal if table else "")


def _split(request: admin_pb2.SplitRequest, topology: Topology) -> AdminChange:
    table = topology.table(request.table)
    return AdminChange("SplitPartition", shown_name(topology, table) if table else "", f"job:{request.job}")


def _node_change(request: admin_pb2.NodeRequest, _topology: Topology) -> AdminChange | None:
    detail = f"change:{request.Change.Name(request.change).lower()}"
    return AdminChange("ManageNodes", request.node, detail) if request.change else None  # 0 only lists the nodes


def _recovery(request: admin_pb2.RecoveryRequest, _topology: Topology) -> AdminChange | None:
    named = ",".join((*request.nodes, *(f"zone:{zone}" for zone in request.zones)))
    detail = "auto-admin:taken-over" if request.takes_over else ""
    return AdminChange("RecoverCluster", named, detail) if request.step == request.BEGIN else None


def _accepted_loss(request: node_pb2.AcceptLossRequest, _topology: Topology) -> AdminChange:
    return AdminChange("AcceptLoss", ",".join(request.members))


class AuditedMethod(NamedTuple):
    """A method's message types. `change_of` describes a request by the catalog before it; None for a read."""

    request: Any
    reply: Any
    change_of: Callable[[Any, Topology], AdminChange | None]


def _of_table(operation: str) -> AuditedMethod:
    return AuditedMethod(admin_pb2.TableRequest, admin_pb2.TableReply, partial(_table_change, operation))


AUDITED: Final[Mapping[str, AuditedMethod]] = {
    "Admin/CreateTable": _of_table("CreateTable"),
    "Admin/UpdateTable": _of_table("UpdateTable"),
    "Admin/DeleteTable": _of_table("DeleteTable"),
    "Admin/DiscardStreams": _of_table("DiscardStreams"),
    "Admin/DropTombstones": _of_table("DropTombstones"),
    "Admin/PutUser": AuditedMethod(admin_pb2.UserRequest, admin_pb2.UserReply, _user_change),
    "Admin/DeleteUser": AuditedMethod(
        admin_pb2.UserRequest, admin_pb2.UserReply, lambda request, _: AdminChange("DeleteUser", request.name)
    ),
    "Admin/ChangeRecord": AuditedMethod(admin_pb2.RecordRequest, admin_pb2.RecordReply, _record_change),
    "Admin/Rows": AuditedMethod(admin_pb2.RowsRequest, admin_pb2.RowsReply, _row_change),
    SPLIT_METHOD: AuditedMethod(admin_pb2.SplitRequest, admin_pb2.RecordReply, _split),
    "Admin/Nodes": AuditedMethod(admin_pb2.NodeRequest, admin_pb2.NodeReply, _node_change),
    "Admin/Recover": AuditedMethod(admin_pb2.RecoveryRequest, admin_pb2.RecoveryReply, _recovery),
    "Admin/AcceptLoss": AuditedMethod(node_pb2.AcceptLossRequest, node_pb2.AcceptLossReply, _accepted_loss),
}
_ONLY_OF_OPERATORS: Final = ("Admin/PutUser", "Admin/DeleteUser", "Admin/Rows", "Admin/Recover", "Admin/AcceptLoss")
"""Methods that only operators call. They are audited even without a login."""


class OperatorAudit:
    """Wraps auto-admin's handlers, and keeps their latest audit records."""

    def __init__(self, topology: Callable[[], Topology], clock: Clock) -> None:
        self._topology, self._clock = topology, clock
        self._log = AuditLog()
        self._calls = 0

    def events(self) -> list[admin_pb2.ClusterEvent]:
        """Return the latest records, for the status."""
        return [admin_pb2.ClusterEvent(time=each.time, text=str(each)) for each in self._log.records()]

    def around(self, method: str, handler: UnaryHandler) -> UnaryHandler:
        """Return the method's handler, which also writes an audit line if the method changes something."""
        return partial(self._serve, method, handler) if method in AUDITED else handler

    async def _serve(self, method: str, handler: UnaryHandler, message: bytes) -> bytes:
        """Run the handler, and audit the call if an operator makes a change. Only operators' calls carry a login."""
        operator, audited = calling_operator.get() or CallingOperator(), AUDITED[method]
        if not (operator.login or method in _ONLY_OF_OPERATORS):
            return await handler(message)
        try:
            change = audited.change_of(audited.request.FromString(message), self._topology())
        except Exception:  # the handler decides what becomes of a malformed request
            change = AdminChange(method)
        if change is None:
            return await handler(message)
        outcome = UNKNOWN  # stays if the handler raises, since the change may still have been committed
        try:
            answer = await handler(message)
            outcome = _outcome_of(audited.reply.FromString(answer))
            return answer
        finally:
            self._add(change, operator, outcome)

    def _add(self, change: AdminChange, operator: CallingOperator, outcome: str) -> None:
        self._calls += 1
        record = AuditRecord(
            time=(wall := self._clock.wall()),
            **change._asdict(),
            outcome=outcome,
            user=f"operator:{operator.login}" if operator.login else "operator",
            address=operator.address,
            request_id=f"admin-{int(wall)}-{self._calls}",
        )
        if outcome in (OK, UNKNOWN):
            self._log.add_change(record)
        else:
            self._log.add_refusal(self._clock.boottime(), lambda: record, is_verified=True)


def _outcome_of(reply: Any) -> str:
    """Return `OK` or the type of the reply's error. Some replies have only the message."""
    return str(getattr(reply, "error_type", "")) or ("ValidationException" if reply.error_message else OK)
