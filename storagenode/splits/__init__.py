"""Splits a partition while it serves. docs/developing/splits.md describes the protocol."""
