"""What voters promised: a vote that was given is known to the next life of its replica, whatever became of the log.

So no epoch is led twice, whether by two replicas or by two lives of one.
"""

from collections.abc import Container, Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from tests.support.simulated.process import current_process
from trizone.replication.messages import Message, VoteReply
from trizone.storagenode.events import NodeEvents
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.registry import Replicas


class Promises:
    """The latest vote of every replica. `wrong`: those that were forgotten, and epochs that were led twice."""

    def __init__(self, restored: Container[str] = ()) -> None:
        """The `restored` nodes do forget votes. Their roll call must keep an epoch from being led twice."""
        self._restored = restored
        self.wrong: list[str] = []
        self._votes: dict[tuple[int, int], tuple[int, int]] = {}
        self._led: set[tuple[int, int]] = set()

    @contextmanager
    def watch(self) -> Iterator[None]:
        """See which votes leave, and what the replicas of a node that starts know of theirs."""
        send, add, role_changed = NodeEvents.send, Replicas._add, NodeEvents.role_changed

        def changed(node: NodeEvents, hosted: HostedReplica) -> None:
            partition, epoch = hosted.partition_id, hosted.replica.epoch
            if hosted.replica.role == "leader" and hosted.raft.led_epoch != epoch:
                if (partition, epoch) in self._led:
                    self.wrong.append(f"partition {partition}: epoch {epoch} is led twice")
                self._led.add((partition, epoch))
            role_changed(node, hosted)

        def sent(node: NodeEvents, hosted: HostedReplica, message: Message) -> None:
            if isinstance(message, VoteReply) and message.granted and not message.pre:
                self._votes[hosted.partition_id, hosted.replica.replica] = (message.epoch, message.to)
            send(node, hosted, message)

        def added(
            replicas: Replicas, partition: int, replica: int, place: Any, origin: Any, store: Any
        ) -> HostedReplica:
            self._check(partition, replica, origin.hard_state.epoch, origin.hard_state.vote)
            return add(replicas, partition, replica, place, origin, store)

        with patch.multiple(NodeEvents, send=sent, role_changed=changed), patch.object(Replicas, "_add", added):
            yield

    def _check(self, partition: int, replica: int, epoch: int, vote: int) -> None:
        if self._restored and current_process().name in self._restored:
            return
        promised = self._votes.get((partition, replica), (0, 0))
        if epoch < promised[0] or (epoch == promised[0] and vote != promised[1]):
            self.wrong.append(
                f"partition {partition}: replica {replica} voted for {promised[1]} in epoch {promised[0]}, "
                f"and starts in epoch {epoch} with a vote for {vote}"
            )
