"""The file formats of imports, exports and templates, for routers and tools alike.

Imports: start at `reader.read_rows`, which turns a file of any format into the `FileRow`s of `rows.py`. Bad content
gives a row with an error, never an exception, and the size of each record is bounded. It calls `json_rows.py`,
`ion_rows.py`, `csv_rows.py` and `sheets/`, which reads workbooks and converts cells to attributes.

Exports: `export_writer.py` writes an export to an object store, with the lines of `export_lines.py` and the layout of
`manifests.py`. `plain_json.py` and `typed_csv.py` are lossless formats for people and spreadsheets.

Templates: `templates/` reads CloudFormation, SAM and Serverless templates, and resolves their tables and triggers.

Only `templates/files/` opens files, and only `ion_rows.py` starts a process, `ion_worker.py`.
The other modules work on the bytes, streams or object store that they are given.
"""
