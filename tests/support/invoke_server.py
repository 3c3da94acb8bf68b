"""A server with Lambda's Invoke API, whose functions are Python callables of the test."""

import json
import threading
from collections import defaultdict
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

from tests.support.waiting import eventually


def keys_of(event):
    """Each record's string key `sk`, or else `pk`."""
    keys = (record["dynamodb"]["Keys"] for record in event["Records"])
    return [each.get("sk", each["pk"])["S"] for each in keys]


class InvokeServer(ThreadingHTTPServer):
    """`events` has all calls by function, and `handled` the records of those that returned."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Invocation)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.functions, self.events, self.handled = {}, defaultdict(list), defaultdict(list)
        self.connections = set()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def keys(self, name):
        """The keys of the handled records, in the order of the calls."""
        return keys_of({"Records": self.handled[name]})

    def keys_until(self, name, last, timeout=30):
        """The `keys`, once `last` is among them."""
        eventually(lambda: last in self.keys(name), timeout=timeout)
        return self.keys(name)


class _Invocation(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.server.connections.add(self)
        with suppress(ConnectionError):
            super().handle()
        self.server.connections.discard(self)

    def do_POST(self):
        _, version, kind, name, action = map(unquote, self.path.split("/"))
        assert (version, kind, action) == ("2015-03-31", "functions", "invocations")
        event = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.events[name].append(event)
        status, headers = 200, {"X-Amz-Executed-Version": "$LATEST"}
        if (function := self.server.functions.get(name)) is None:
            status, headers, result = 404, {"x-amzn-ErrorType": "ResourceNotFoundException"}, {"Message": f"No {name}"}
        else:
            try:
                result = function(event)
                self.server.handled[name] += event["Records"]
            except Exception as error:
                headers["X-Amz-Function-Error"] = "Unhandled"
                result = {"errorType": type(error).__name__, "errorMessage": str(error)}
        if isinstance(result, bytes):  # an emulator's answer
            headers = {}
        body = result if isinstance(result, bytes) else json.dumps(result).encode()
        self.send_response(status)
        for header in {**headers, "Content-Length": len(body)}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass
