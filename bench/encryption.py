"""What encryption at rest costs: python -m bench.encryption

A plain and an encrypted cluster of this checkout take the same load in turns, as in `bench.pairs`.
"""

import argparse
import shlex
import tempfile
from pathlib import Path

from bench import pairs
from bench.harness.server import exiting_on_sigterm


@exiting_on_sigterm()
def main() -> None:
    """Read the options, measure, and print a line for each workload."""
    parser = argparse.ArgumentParser(prog="python -m bench.encryption", description=__doc__)
    pairs.add_options(parser, ["put", "get", "query"])
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="trizone-keys-") as folder:
        options.old, options.new = "", shlex.join(["--encryption-key-file", str(Path(folder, "keys"))])
        pairs.compare(pairs.ROOT, options, "plain", "encrypted")


if __name__ == "__main__":
    main()
