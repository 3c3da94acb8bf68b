"""Converts and copies the definitions of tables.

Start with `spec.TableSpec`, the typed form in which tools hold a table's description or its CreateTable request.
`members` converts the parts that requests and descriptions share, such as a key schema or an index, for tools and
routers alike. `field_rules` says for each field of the catalog's `Table` where it is copied: by restores, between
regions and to storage nodes. Everything here is pure, and no function changes its arguments.
"""
