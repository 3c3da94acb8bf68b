"""Zones are lost for good, and a forced recovery goes on with what is left."""
