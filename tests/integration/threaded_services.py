"""`Services` on a loop in another thread, for blocking tests that also look inside the cluster."""

import asyncio
import threading
from contextlib import ExitStack

import boto3
import uvloop
from botocore.config import Config

from tests.support.waiting import eventually_async
from trizone.testing.embedded.services import Services
from trizone.toolkit.local.temporary import temporary_folder

WAIT_S = 60


def client_of(router, service="dynamodb"):
    return boto3.client(
        service,
        endpoint_url=f"http://{router.address}",
        region_name="us-east-1",
        aws_access_key_id="any",
        aws_secret_access_key="any",
        config=Config(retries={"total_max_attempts": 1}),
    )


class ThreadedServices(ExitStack):
    def __init__(self, **settings):
        super().__init__()
        self.services = Services("us-east-1", self.enter_context(temporary_folder()), **settings)
        self._loop = uvloop.new_event_loop()

    def __enter__(self):
        thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        thread.start()
        self.callback(self._loop.close)
        self.callback(thread.join)
        self.callback(self._loop.call_soon_threadsafe, self._loop.stop)
        self.run(self.services.__aenter__())
        self.callback(lambda: self.run(self.services.__aexit__(None, None, None)))
        self.client = client_of(self.services.router)
        return self

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(asyncio.wait_for(coroutine, WAIT_S), self._loop).result()

    def hand_over_all(self):
        """Wait until every partition has had an election."""
        epochs = {}

        def all_elected():
            replicas = [(node, hosted) for node in self.services.nodes for hosted in node.hosted_all()]
            elected = set()
            for node, hosted in replicas:
                if not hosted.serving:
                    continue
                if hosted.replica.epoch > epochs.setdefault(hosted.partition_id, hosted.replica.epoch):
                    elected.add(hosted.partition_id)
                else:
                    node.parts.hand_overs.to_any(hosted)
            return elected == {hosted.partition_id for _, hosted in replicas}

        self.run(eventually_async(all_elected))
