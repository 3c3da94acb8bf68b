"""The design lab as a pure model: it builds design documents, and `trizone/design/` does the arithmetic."""
