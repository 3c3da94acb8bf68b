"""Finds tables in the catalog and changes their records, for control-plane operations.

It also has the API's rules for point-in-time recovery and for strongly consistent global tables. The validation and
description of tables and indexes, which need no router, are in `trizone/api/tables/`.

Read `table_lookup.py` first, then `table_changes.py`.
"""
