"""Splits a partition while it serves. docs/internals/splits.md describes the protocol."""
