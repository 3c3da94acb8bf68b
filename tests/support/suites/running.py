"""Runs the suites in this folder as a user's project, without credentials."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.sources import ROOT

PYTEST = ("pytest", "-q", "--tb=short", "-p", "trizone.pytest_plugin", "-p", "no:cacheprovider")


def run_suite(folder, *words, python=sys.executable):
    """The output of `python -m WORDS`. A request that escaped would end at a closed local proxy."""
    shutil.copytree(Path(__file__).parent, folder, dirs_exist_ok=True)
    return run_python(folder, *words, python=python).stdout


def run_python(folder, *words, python=sys.executable, timeout=100, source=ROOT):
    """Run `python -m WORDS` in the folder, with both outputs in `stdout`. Trizone comes from `source`."""
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "PYTHONPATH": str(source)}
    environment |= {"AWS_DEFAULT_REGION": "eu-west-2", "AWS_EC2_METADATA_DISABLED": "true"}
    environment |= {"HTTPS_PROXY": "http://127.0.0.1:1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.run([python, "-m", *words], cwd=folder, env=environment, text=True, timeout=timeout, **pipes)
