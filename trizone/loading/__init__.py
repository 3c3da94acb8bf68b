"""Imports, exports, copies and seeds tables."""
