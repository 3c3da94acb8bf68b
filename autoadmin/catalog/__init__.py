"""Computes the changes of the catalog. Other modules persist them."""
