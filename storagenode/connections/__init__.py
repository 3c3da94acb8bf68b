"""Reads requests from routers' streams, queues the long ones, measures the load, and sends the replies."""
