"""Parses PartiQL statements, and translates them into keys and expressions. Pure.

Read `parse.py` first. For a new shape of statement (`literals.py`), it calls `syntax.py` for a tree of `grammar.lark`,
which `build.py` turns into one of `statements.py`. `planning.py` then chooses the keys to read.
"""
