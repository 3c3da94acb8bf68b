"""Object stores: the archive, and the buckets of exports and imports."""
