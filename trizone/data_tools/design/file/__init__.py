"""Reads and writes design files, the TOML format of docs/using/design-file.md. Start at `reading.py`."""
