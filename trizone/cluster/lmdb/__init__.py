"""Reads LMDB's files without LMDB. This is the only code that knows the layout of their pages.

A file of LMDB 1.0 with one plain tree begins with two *meta pages*. The newer one describes two B-trees: the rows, and
the *free list*, which maps a transaction to the pages that it has freed. Integers are in the machine's byte order.

Read `meta.py` and `pages.py` first. `structure.py` checks a whole file, and `build.py` that the installed library has
this layout. Damage raises `PageFault`, except in the functions that say that they check nothing.
"""
