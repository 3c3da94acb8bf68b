"""Global tables with strong consistency: one journal per table, with a voter in each of three regions."""
