"""Parses and evaluates the expressions of conditions, filters, keys, projections and updates. Pure."""
