"""Transfers: exports, imports and bulk puts."""
