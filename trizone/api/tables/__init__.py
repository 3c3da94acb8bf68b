"""Validates the definitions and changes of tables and indexes, and builds their descriptions. Pure."""
