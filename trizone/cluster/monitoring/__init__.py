"""Logs, metrics, health checks, and what routers report to operators."""
