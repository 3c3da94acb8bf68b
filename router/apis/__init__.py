"""The AWS APIs that a router serves."""
