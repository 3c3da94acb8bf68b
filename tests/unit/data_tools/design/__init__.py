"""The design lab, without a cluster."""
