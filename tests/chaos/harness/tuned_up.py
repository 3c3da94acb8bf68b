"""`trizone up`, but storage nodes have settings or variables that its command line does not offer.

python -m tests.chaos.harness.tuned_up --data DIR --port N --tuned '{"log_bytes_max": 25165824}'
"""

import argparse
import asyncio
import json
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec

from trizone.cluster.settings import StorageNodeSettings
from trizone.operator_tools.launcher.composition import ProcessSpec
from trizone.operator_tools.launcher.launcher import Launcher, load_or_bootstrap
from trizone.operator_tools.launcher.options import UpOptions
from trizone.operator_tools.launcher.supervisor import Child
from trizone.toolkit.local import ports
from trizone.toolkit.local.data_directory import DataDirectory


class TunedLauncher(Launcher):
    """Tells storage nodes something else."""

    tuned: Mapping[str, Any]
    environments: Mapping[str, Mapping[str, str]]
    """Further variables, by the name of a process."""

    def _child(self, member: ProcessSpec) -> Child:
        if isinstance(member.settings, StorageNodeSettings):
            member = replace(member, settings=msgspec.structs.replace(member.settings, **self.tuned))
        child = super()._child(member)
        environment = {**child.command.environment, **self.environments.get(member.name, {})}
        child.command = replace(child.command, environment=environment)
        return child


def main() -> int:
    """Run until a signal comes; the exit code."""
    arguments = argparse.ArgumentParser()
    arguments.add_argument("--data", type=Path, required=True)
    arguments.add_argument("--port", type=int, default=0)
    arguments.add_argument("--tuned", type=json.loads, default={})
    arguments.add_argument("--environments", type=json.loads, default={})
    arguments.add_argument("--leaders")
    asked = arguments.parse_args()
    TunedLauncher.tuned = asked.tuned
    TunedLauncher.environments = asked.environments
    options = UpOptions(asked.data, asked.port, settings={"leaders": asked.leaders} if asked.leaders else {})
    directory = DataDirectory(options.data)
    directory.lock()
    with ports.hold(options.port) as holder:
        return asyncio.run(TunedLauncher(directory, load_or_bootstrap(directory, options), options, holder).run())


if __name__ == "__main__":
    sys.exit(main())
