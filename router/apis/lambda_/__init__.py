"""Lambda's operations on event source mappings."""
