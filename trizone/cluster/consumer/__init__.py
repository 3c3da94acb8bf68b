"""The stream consumer: it delivers a mapping's records at least once, and in order for each item."""
