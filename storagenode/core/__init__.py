"""Defines the types that all parts of a storage node share: its identity, catalog, load level and errors.

This is the node's lowest layer, and imports none of its other folders.
"""
