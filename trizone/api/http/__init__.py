"""The HTTP/1.1 server that routers use: connections, limits, compression and CORS. A handler interprets the requests.

Invariants:

- A connection writes its responses in the order of its requests.
- Every wait for a client has a timeout, and the memory of arriving bodies and unsent responses is bounded.
- Only `connection` and `server` use the event loop.

Read `server.py` first, then `connection.py`. The queue of waiting requests is in `router/queueing/`.
"""
