"""Finds the exception handlers of the storage node that no test enters. Read `handlers.py` first."""
