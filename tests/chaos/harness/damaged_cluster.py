"""A real cluster with one table of one partition. A test acts as its supervisor and its operator."""

import json
import re
import shutil
import signal
from contextlib import asynccontextmanager

from tests.chaos.harness.deployment import CURRENT, Deployment
from tests.support.endpoint import new_table, random_name
from tests.support.waiting import eventually_async
from trizone.cluster.clients.survey import take_survey
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.process import EXIT_CANNOT_START
from trizone.cluster.system.sockets import reserve_port
from trizone.toolkit.client.status_model import health_of, status_of
from trizone.toolkit.local.ports import is_free

NODES, ADMIN = ("a", "b", "c"), "auto-admin-1"


def reserved_address():
    return f"127.0.0.1:{next(port for port in range(21_000, 30_000) if is_free(port) and reserve_port(port))}"


def write_settings(data, of_nodes):
    at = {name: reserved_address() for name in (*NODES, ADMIN, "router-1")}
    (data / "config").mkdir()
    for name, address in at.items():
        settings = {"cluster_id": "disks", "archive": "none", "listen": address, "metrics_listen": reserved_address()}
        settings |= {"partitions_per_table": 1} if name == ADMIN else {"name": name, "auto_admins": [at[ADMIN]]}
        settings |= {"seeds": [at[node] for node in NODES]} if name == "router-1" else {"data": str(data / name)}
        settings |= {"zone": name, "log_segment_bytes": 1 << 20, "scrub_interval": 2} if name in NODES else {}
        settings |= of_nodes if name in NODES else {}
        (data / f"config/{name}.toml").write_text("".join(f"{k} = {json.dumps(v)}\n" for k, v in settings.items()))


class DamagedCluster(Deployment):
    """`items` are those that were acknowledged, and `exits` the exit codes of processes that ended by themselves."""

    def __init__(self, data):
        super().__init__(data)
        self.transport, self.http = GrpcTransport(), self.client("damage")
        self.table, self.items, self.exits = "", {}, []

    async def status(self):
        admin, *nodes = (self.settings[name]["listen"] for name in (ADMIN, *NODES))
        return status_of("", await take_survey(self.transport, "disks", "", [admin], nodes))

    async def in_step(self, replicas=3):
        """Wait until so many replicas have applied the same, and return the table's partition."""

        async def partition():
            await self.revive()
            status = await self.status()
            for each in (each for each in status.partitions if each.table == self.table and each.leader):
                positions = [(one.position, one.applied) for one in each.replicas]
                newest = max(position or 0 for position, _ in positions)
                is_ok = replicas < 3 or health_of(each, status) == "ok"
                return is_ok and positions.count((newest, newest)) == replicas and each
            return None

        return await eventually_async(partition, "the replicas are in step")

    async def on_disk(self):
        """As `in_step`, once the table's stores, which begin in memory, have their files."""
        pattern = f"partitions/{(await self.in_step()).partition:016x}-*/data.mdb"

        async def have_files():
            return all(any((self.data / name).glob(pattern)) for name in NODES)

        await eventually_async(have_files, "the stores are on the disk")
        return await self.in_step()

    async def new_table(self):
        if self.table:
            await self.http.call("DeleteTable", {"TableName": self.table})
        self.table, self.items, self.exits = random_name(), {}, []
        await self.http.call("CreateTable", new_table(self.table, "id:S"))
        await self.in_step()

    async def put(self, numbers, text):
        for at in range(0, len(numbers), 25):
            batch = {str(number): text * (20_000 if number % 8 == 0 else 200) for number in numbers[at : at + 25]}
            puts = [{"PutRequest": {"Item": {"id": {"S": key}, "v": {"S": value}}}} for key, value in batch.items()]
            left = {self.table: puts}
            while left:
                left = (await self.http.call("BatchWriteItem", {"RequestItems": left}))["UnprocessedItems"]
            self.items |= batch

    async def reads_are_right(self):
        """Read every item by its key, and count them by a scan."""
        found, keys = {}, [{"id": {"S": key}} for key in self.items]
        for at in range(0, len(keys), 100):
            left = {self.table: {"Keys": keys[at : at + 100], "ConsistentRead": True}}
            while left:
                reply = await self.http.call("BatchGetItem", {"RequestItems": left})
                found |= {item["id"]["S"]: item["v"]["S"] for item in reply["Responses"].get(self.table, ())}
                left = reply["UnprocessedKeys"]
        scan = await self.http.call("Scan", {"TableName": self.table, "ConsistentRead": True, "Select": "COUNT"})
        return (found, scan["Count"]) == (self.items, len(self.items))

    def copy_of(self, name):
        """The folder as a snapshot of its volume would have it."""
        shutil.rmtree(copy := self.data / "older", ignore_errors=True)
        self.processes[name].send_signal(signal.SIGSTOP)
        shutil.copytree(self.data / name, copy, ignore=shutil.ignore_patterns("trash", "ballast", "*.new"))
        self.processes[name].send_signal(signal.SIGCONT)
        return copy

    async def revive(self):
        """Restart the processes that have ended by themselves, after the remedy that they have named."""
        for name, process in self.processes.items():
            if (code := process.poll()) not in (None, 0, -signal.SIGKILL):
                self.exits.append(code)
                if code == EXIT_CANNOT_START:
                    assert re.search("move the .*folder.* away", self.log(name).splitlines()[-1])
                    assert name == ADMIN or (name, "stopped") in [
                        (p.node, p.state) for p in (await self.status()).problems
                    ]
                    shutil.rmtree(self.data / name)
                self.spawn(CURRENT, name)

    async def scrubs(self, name):
        page = await self.get(name, "/metrics") or b""
        return sum(map(float, re.findall(rb"(?m)^trizone_storagenode_scrub_replicas_checked_total (\S+)", page)))


@asynccontextmanager
async def damaged_cluster(data, **of_nodes):
    write_settings(data, of_nodes)
    cluster = DamagedCluster(data)
    try:
        await cluster.start(CURRENT, *cluster.settings)
        await cluster.healthy()
        yield cluster
    finally:
        cluster.kill(*cluster.processes)
        await cluster.http.close()
        await cluster.transport.close()
