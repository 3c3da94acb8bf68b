"""The design lab as a pure model: it builds design documents, and `trizone/data_tools/design/` does the arithmetic."""
