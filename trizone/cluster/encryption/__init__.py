"""Encryption at rest: the envelope around stored bytes, and the keys that it needs."""
