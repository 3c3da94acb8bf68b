"""Defines the types that all parts of the router share: operations, request contexts, plans and the catalog's copy.

This is the router's lowest layer, and imports none of its other folders.
"""
