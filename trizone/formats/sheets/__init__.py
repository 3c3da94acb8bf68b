"""Converts the cells of CSV files and Excel workbooks to items, for imports.

Start at `columns.py`, which interprets a header and the rows below it. It uses `local_numbers.py` for decimal commas
and `console_cells.py` for the AWS console's cells. `workbooks.py` and `workbook_parts.py` read .xlsx files.
"""
