"""A class name identifies one class, so that searches and tracebacks are unambiguous."""

import ast
from collections import defaultdict

from tests.support.sources import PACKAGES, python_files, tree


def test_no_two_product_classes_share_a_name():
    paths = defaultdict(list)
    for path in python_files(*PACKAGES):
        for node in tree(path).body:
            if isinstance(node, ast.ClassDef):
                paths[node.name].append(path)

    assert paths["StorageNode"] == ["storagenode/node.py"]
    assert {name: found for name, found in paths.items() if len(found) > 1} == {}
