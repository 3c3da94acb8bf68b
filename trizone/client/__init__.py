"""The operators' client of a running cluster, under the command line, the console and `trizone.Cluster`."""
