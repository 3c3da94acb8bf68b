"""`trizone trigger`: runs a handler for the changes of a table, and shows and deletes mappings."""
