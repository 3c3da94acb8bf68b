"""Counts the capacity units of requests, and throttles them by token buckets (docs/using/throttling.md)."""
