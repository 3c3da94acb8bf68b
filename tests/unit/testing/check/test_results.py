"""Watching how the application's functions end leaves its process intact."""

import os
import subprocess
import sys

WATCHED_GENERATOR = """
import gc, sys
from trizone.testing.check.plugin.results import ReturnWatch

def pages():
    for _ in range(20):
        yield {number: [] for number in range(100)}

def count():
    watch.watch([sys._getframe()])
    return sum(1 for page in pages() for item in page)

gc.freeze()
gc.collect()  # with so few older objects, full collections are frequent too
gc.set_threshold(1, 1, 1)
watch = ReturnWatch()
count()
print(*(each.result["result"] for each in watch.endings.values()))
watch.close()
print(gc.isenabled())
"""


def test_a_watched_generator_survives_frequent_garbage_collections():
    variables = os.environ | {"PYTHONMALLOC": "debug"}  # so that a use of freed memory always crashes
    done = subprocess.run([sys.executable, "-c", WATCHED_GENERATOR], env=variables, capture_output=True, text=True)
    assert (done.returncode, done.stdout.split()) == (0, ["2000", "True"]), done.stderr
