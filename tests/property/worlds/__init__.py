"""Small models of a cluster, in which random events happen."""
