"""Computes the changes of the catalog. Other modules persist them.

The functions here do no I/O and never modify the catalog that they are given. They return a `CatalogChange`, which
autoadmin/executor.py replicates and publishes.

Read changes.py first.
"""
