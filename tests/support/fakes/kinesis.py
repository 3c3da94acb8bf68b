"""A Kinesis server in memory, with the limits of PutRecords and switches for its failures."""

import json
import threading
from base64 import b64decode
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from trizone.cluster.net.http_client import HttpAnswer, HttpError

THROTTLED = {"ErrorCode": "ProvisionedThroughputExceededException", "ErrorMessage": "slow down"}


class FakeKinesis:
    """`statuses` and `records` are by stream name. `throttles` and `is_invalid` judge one decoded record."""

    def __init__(self, *names):
        self.statuses = dict.fromkeys(names, "ACTIVE")
        self.records = {name: [] for name in names}
        self.partition_keys = {}
        self.is_down = False
        self.record_bytes_max = 1 << 20
        self.throttles = self.is_invalid = lambda _record: False

    def answer(self, target, body):
        request = json.loads(body)
        if (name := request["StreamName"]) not in self.statuses:
            return 400, {"__type": "ResourceNotFoundException", "message": f"no stream {name}"}
        if target == "Kinesis_20131202.DescribeStream":
            return 200, {"StreamDescription": {"StreamStatus": self.statuses[name]}}
        keys = [each["PartitionKey"] for each in request["Records"]]
        data = [b64decode(each["Data"]) for each in request["Records"]]
        sizes, records = [len(key) + len(each) for key, each in zip(keys, data, strict=True)], [*map(json.loads, data)]
        is_too_large = len(data) > 500 or max(sizes) > self.record_bytes_max or sum(sizes) > 5 << 20
        if is_too_large or any(map(self.is_invalid, records)):
            return 400, {"__type": "kinesis#ValidationException", "message": "not acceptable"}
        results = []
        for key, record in zip(keys, records, strict=True):
            assert self.partition_keys.setdefault(str(record["dynamodb"]["Keys"]), key) == key
            results.append(THROTTLED if self.throttles(record) else {"SequenceNumber": "1", "ShardId": "shardId-0"})
            if results[-1] is not THROTTLED:
                self.records[name].append(record)
        return 200, {"Records": results}

    async def send(self, _method, _path, headers, body, _timeout_s):
        """In place of `AwsClient.send`."""
        if self.is_down:
            raise HttpError("the server cannot be reached")
        status, answer = self.answer(headers["x-amz-target"], body)
        return HttpAnswer(status, {}, json.dumps(answer).encode())

    @contextmanager
    def served(self):
        """Its URL on loopback."""
        answer = self.answer

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                status, body = answer(
                    self.headers["x-amz-target"], self.rfile.read(int(self.headers["content-length"]))
                )
                self.send_response(status)
                self.end_headers()
                self.wfile.write(json.dumps(body).encode())

            def log_message(self, *_):
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                server.shutdown()
