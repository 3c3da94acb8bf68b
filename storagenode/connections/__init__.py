"""Reads requests from routers' streams, queues the long ones, measures the load, and sends the replies.

Start at `router_connection.py`, and then read `backlog.py`. What a request does is decided in `storagenode/serving/`.
"""
