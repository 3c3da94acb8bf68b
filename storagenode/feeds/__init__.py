"""Consumers of a partition's change rows: global indexes, other regions and stream trimming."""
