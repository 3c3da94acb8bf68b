"""Validation of request bodies against the service model."""
