"""Parses and validates the requests of AWS's APIs, and builds their responses, for routers and tools alike.

Nothing here needs a running router. The code that carries out an operation is in `router/apis/`.

    http     the HTTP/1.1 server: connections, limits and compression
    shapes   checks request bodies against AWS's service models
    tables   the rules for creating and updating tables, and their descriptions
    partiql  parses and plans PartiQL statements
    scaling  the names and settings of auto scaling
    stacks   models and plans CloudFormation stacks
"""
