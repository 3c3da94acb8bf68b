"""PartiQL's reserved words: those of SQL-92 and a few more. As names they must be quoted."""

# Words of the grammar, and the terminals that they are read as.
KEYWORDS = {
    "select": "_SELECT", "from": "_FROM", "where": "_WHERE", "order": "_ORDER", "by": "_BY", "asc": "DIRECTION",
    "desc": "DIRECTION", "insert": "_INSERT", "into": "_INTO", "value": "_VALUE", "update": "_UPDATE", "set": "_SET",
    "remove": "_REMOVE", "delete": "_DELETE", "returning": "_RETURNING", "all": "EXTENT", "modified": "EXTENT",
    "old": "AGE", "new": "AGE", "exists": "EXISTS", "as": "_AS", "and": "_AND", "or": "_OR", "not": "_NOT", "in": "_IN",
    "is": "_IS", "between": "_BETWEEN", "like": "_LIKE", "null": "NULL", "missing": "MISSING", "true": "TRUE",
    "false": "FALSE", "limit": "_LIMIT",
    "escape": "_ESCAPE",
    "nulls": "_NULLS",
    "first": "_END_OF_ORDER",
    "last": "_END_OF_ORDER",
}  # fmt: skip

# Words that name functions where a bracket follows.
FUNCTIONS = frozenset(
    """
    avg bag bit_length char_length character_length coalesce count list lower max min nullif octet_length sexp size
    substring sum upper
    """.split()  # noqa: SIM905
)

RESERVED = frozenset(
    """
    absolute action add allocate alter any are assertion at authorization begin bigint bit blob bool boolean
    can_cast can_lossless_cast cascade cascaded case cast catalog char character check clob close collate collation
    column commit conflict connect connection constraint constraints continue convert corresponding create cross
    current current_date current_time current_timestamp current_user cursor date date_add date_diff deallocate dec
    decimal declare default deferrable deferred describe descriptor diagnostics disconnect distinct do domain double
    drop else end except exception exec execute external extract fetch float for foreign found full get global go
    goto grant group having identity immediate index indicator initially inner input insensitive int int4 int8
    integer integer2 integer4 integer8 intersect interval isolation join key language left let level local match
    module names national natural nchar next no nothing numeric of offset on only open option outer output overlaps
    pad partial pivot position precision prepare preserve primary prior privileges procedure public read real
    references relative restrict revoke right rollback rows schema scroll section session session_user smallint some
    space sql sqlcode sqlerror sqlstate string struct symbol system_user table temporary then time timestamp to
    transaction translate translation trim tuple union unique unknown unpivot usage user using values varchar
    varying view when whenever with work write zone
    """.split()  # noqa: SIM905
)
