"""Loads templates from disk for the command line. Routers must not import this."""
