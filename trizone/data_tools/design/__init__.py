"""The design lab: what a data model will read, write and cost, and where it will be hot."""
