"""The rules of stream consumers: shard lineage, filters, batches, retries and tumbling windows.

They follow AWS Lambda's event source mappings, and use no I/O or clock; `trizone.cluster.consumer` runs them. A shard
is read only after its parent, and records that are given up yield a failure record.

Read mappings.py first, and then cursor.py and delivery.py.
"""
