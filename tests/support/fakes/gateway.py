"""A gateway without a cluster, for arbitrary requests."""

from collections.abc import Callable, Sequence
from typing import Any

from msgspec.structs import replace

from tests.support.builders.router import request_context
from tests.support.fakes.router_plans import PlanCatalog
from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.requests.deadlines import ClientDeadlines
from trizone.cluster.requests.executor import Executor
from trizone.cluster.requests.trails import CallTrails
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, unavailable
from trizone.router.access.permissions import on_table
from trizone.router.admin.request_audit import RequestAudit
from trizone.router.admin.request_history import RequestHistory
from trizone.router.apis.dynamodb import DYNAMODB
from trizone.router.apis.registry import APIS
from trizone.router.apis.streams import STREAMS
from trizone.router.core.api import OperationSpec, operations_by_name
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Immediate, Plan
from trizone.router.faults.api import RouterFaults
from trizone.router.gateway import Gateway
from trizone.router.metrics import RequestMetrics

HTTP_WORDS = [
    b"POST / HTTP/1.1\r\n",
    b"GET / HTTP/1.0\r\n",
    b"Host: h\r\n",
    b"Content-Length: 3\r\n",
    b"Content-Length: -1\r\n",
    b"Transfer-Encoding: chunked\r\n",
    b"Transfer-Encoding: gzip, chunked\r\n",
    b"Expect: 100-continue\r\n",
    b"Connection: close\r\n",
    b"Connection: Upgrade\r\nUpgrade: h2c\r\n",
    b"X-Amz-Target: DynamoDB_20120810.Scan\r\n",
    b"\r\n",
    b"3\r\nabc\r\n",
    b"0\r\n\r\n",
    b"{}",
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
]


def gateway() -> Gateway:
    """One for which every operation is built and does nothing."""

    def nothing(_body: dict[str, Any], _context: RequestContext) -> Plan:
        return Immediate(b"{}")

    return gateway_of([with_plans(api, dict.fromkeys(api.shapes, nothing)) for api in (DYNAMODB, STREAMS)])


def with_plans(api, plans):
    """The API with only these operations, by name."""
    return replace(api, specs={name: OperationSpec(plan, on_table) for name, plan in plans.items()})


def gateway_of(apis=APIS, *, observer=None, admin_routes=(), guard=None, **context) -> Gateway:
    """Build a gateway with metrics and no active fault. `context` is for `request_context`."""
    built = request_context(**context)
    transport = MemoryTransport(MemoryNetwork())
    agent = FaultAgent(built.settings, transport)
    faults = RouterFaults(agent, built.catalog, built.executor, operations_by_name(apis), built.clock, transport)
    trails = built.executor.trails if isinstance(built.executor, Executor) else CallTrails()
    history = RequestHistory(trails, built.settings.slow_request_seconds)
    observer = observer or RequestMetrics()
    return Gateway(
        apis,
        built,
        guard=guard,
        observer=observer,
        faults=faults,
        history=history,
        audit=RequestAudit(built.clock),
        admin_routes=admin_routes,
    )


class NoNodes:
    """An executor that no node answers, or whose nodes hold nothing."""

    topology = PlanCatalog().topology

    def __init__(self, empty: bool) -> None:
        self._empty = empty
        self.clients = ClientDeadlines()

    def _result(self, call: Call) -> storage_pb2.Reply | ApiError:
        if not self._empty:
            return unavailable("no leader")
        match call.operation:
            case storage_pb2.Get():
                return storage_pb2.Reply(item=storage_pb2.ItemReply())
            case storage_pb2.Query():
                return storage_pb2.Reply(query=storage_pb2.QueryReply())
            case storage_pb2.Statistics():
                return storage_pb2.Reply(statistics=storage_pb2.StatisticsReply())
            case storage_pb2.TransactGet(gets=gets):
                reads = [storage_pb2.TransactRead(item=storage_pb2.ItemReply())] * len(gets)
                return storage_pb2.Reply(transact_get=storage_pb2.TransactGetReply(reads=reads))
            case storage_pb2.Writes(atomic=False, sizes=sizes):
                return storage_pb2.Reply(transact=storage_pb2.TransactReply(old_sizes=sizes, new_sizes=sizes))
            case storage_pb2.Writes(actions=actions) | storage_pb2.Prepare(actions=actions):
                results = [storage_pb2.ActionResult(write=storage_pb2.WriteReply())] * len(actions)
                return storage_pb2.Reply(transact=storage_pb2.TransactReply(results=results, sizes=[1] * len(actions)))
            case storage_pb2.ReadStream():
                return storage_pb2.Reply(stream=storage_pb2.StreamReply())
        return storage_pb2.Reply(write=storage_pb2.WriteReply())

    def submit(self, call: Call, done: Callable[[storage_pb2.Reply | ApiError], None]) -> None:
        done(self._result(call))

    async def call(self, call: Call) -> storage_pb2.Reply:
        result = self._result(call)
        if isinstance(result, ApiError):
            raise result
        return result

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        return [self._result(call) for call in calls]


class Unchangeable(PlanCatalog):
    """A catalog whose auto-admin is away."""

    def __init__(self) -> None:
        super().__init__()
        self.changes = self

    async def _away(self, *_: Any) -> Any:
        raise unavailable("no auto-admin")

    create_table = update_table = delete_table = _away
