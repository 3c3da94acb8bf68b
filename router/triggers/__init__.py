"""Triggers and Kinesis destinations: the router as the host of stream consumers."""
