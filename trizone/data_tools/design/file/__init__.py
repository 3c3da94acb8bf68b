"""The design file: TOML, described in docs/using/design-file.md."""
