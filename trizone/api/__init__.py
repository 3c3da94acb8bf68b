"""Parses and validates the requests of AWS's APIs, and builds their responses, for routers and tools alike.

Nothing here needs a running router. The code that carries out an operation is in `router/apis/`.
"""
