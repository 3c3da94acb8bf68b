"""The tabs of one table, and their dialogs."""
