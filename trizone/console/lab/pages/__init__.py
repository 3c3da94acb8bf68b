"""Draws the design lab. It is imported when the page is first opened."""
