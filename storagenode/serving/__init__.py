"""Serves the requests of routers, replicators and other nodes from this node's replicas."""
