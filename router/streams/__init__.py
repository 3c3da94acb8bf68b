"""The shards, iterators and records of streams."""
