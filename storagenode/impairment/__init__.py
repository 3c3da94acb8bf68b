"""Finds out whether this node is sick, and moves its work to others. Read `judge.py` first.

A node judges only itself, and its peers believe it, so none of this needs auto-admin. Nothing here affects safety: an
impaired node still logs and votes, and a wrong verdict only moves leaders.
"""
