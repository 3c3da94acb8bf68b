"""The router's HTTP/1.1 server: connections, limits, and the queue before the gateway.

Invariants:

- A connection writes its responses in the order of its requests.
- Every wait for a client has a timeout, and the memory of arriving bodies, waiting requests and unsent responses is
  bounded.
- Only `connection`, `request_queue` and `server` use the event loop.

Read `server.py` first, then `connection.py` and `request_queue.py`.
"""
