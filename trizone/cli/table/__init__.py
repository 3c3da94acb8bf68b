"""The subcommands of `trizone table`, which describe, delete, import, export, copy and backfill tables.

They parse options and print; `trizone.data_tools` does the bulk work. Start reading at `commands.py`.
"""
