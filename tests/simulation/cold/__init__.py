"""Clusters whose stores are not in memory."""
