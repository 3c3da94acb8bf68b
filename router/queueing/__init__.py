"""Queues requests before the gateway, serves tables fairly, and refuses requests under overload."""
