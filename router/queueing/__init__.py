"""Queues requests before the gateway, serves tables fairly, and refuses requests under overload.

Read `request_queue.py` first. `fair_queue.py` makes its decisions.
"""
