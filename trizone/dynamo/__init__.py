"""DynamoDB's data model and rules: values, numbers, keys, item sizes, expressions, table definitions and capacity.

All services build on this package. It uses no I/O, clock, randomness or threads, so the same input gives the same
result in every process.

Read values.py and item.py first, and then keys.py and table.py.
"""
