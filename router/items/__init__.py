"""Plans the reads and writes of PartiQL statements, and holds what several operations on items share.

That is the lookup of their tables, the selection of Query and Scan, a search's vector, and the checks of transactions.
The operations themselves are in `router/apis/dynamodb/`, and PartiQL's parser is in `trizone/api/partiql/`.
"""
