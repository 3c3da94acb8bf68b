"""The HTTP front: connections, limits, and the queue before the gateway."""
