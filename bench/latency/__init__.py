"""The latency of small requests beside background jobs and large requests. Start with `__main__.py`."""
