"""Builders of the real node and router objects, on simulated seams. Unit tests use them in place of stand-ins."""
