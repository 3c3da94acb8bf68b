"""The admission service: shared token buckets, load per partition and consumption per table, all in memory."""
