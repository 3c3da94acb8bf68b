"""A partition's share of transactions: the marks that lock items, their commit or cancel, and client tokens.

An item has at most one mark, and only the attempt that set it removes it. Marks and tokens are replicated state, so
they survive a change of leader. A transaction within one partition needs a token, but no marks.

Start at `marks.py`. Prepares are decided in `writes/pipeline.py`.
"""
