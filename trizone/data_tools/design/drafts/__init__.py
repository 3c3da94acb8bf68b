"""Drafts a design file for existing tables, for `trizone design init`. Start reading at `draft.py`."""
