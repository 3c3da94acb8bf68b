"""Sends requests to the partitions on storage nodes: routing, batching, retries and deadlines.

A submitted call gets exactly one result, a reply or an ApiError; callers never see a node's refusal. A retry keeps its
operation id, so a write happens once. Known leaders are only hints, which refusals correct.

Read executor.py first, and then routing.py and lane.py.
"""
