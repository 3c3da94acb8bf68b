"""What the benchmarks share: clusters, clients and requests."""
