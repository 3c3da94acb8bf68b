"""The rules of stream consumers: shard lineage, filters, batches, retries and tumbling windows."""
