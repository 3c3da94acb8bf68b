"""Tells the two meanings of --seed apart: a template's own seeds, or a folder of files.

A seed is initial data for tables, and a serverless.yml can name its own. For `trizone stack`, --seed is a flag that
loads those. For `trizone up` and `trizone run`, it takes a path.
"""

import argparse
import os
from pathlib import Path


def wants_seeds(arguments: argparse.Namespace) -> bool:
    """Return whether --seed means the template's own seeds: as a flag, or with the same file as --stack."""
    seed = getattr(arguments, "seed", None)
    if not isinstance(seed, Path):
        return seed is True
    return arguments.stack is not None and os.path.isfile(seed) and seed.resolve() == arguments.stack.resolve()
