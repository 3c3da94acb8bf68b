"""Files stay small enough to have one job."""

import ast

from tests.support.sources import ROOT, python_files, statements, tree

LINES_MAX = 800


def code_lines(path):
    """Count a file's lines without comments, docstrings and imports, so that explanations never make it too long."""
    lines = sum(not line.lstrip().startswith("#") for line in (ROOT / path).read_text().splitlines())
    for node in statements(tree(path)):
        is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        if is_docstring or isinstance(node, ast.Import | ast.ImportFrom):
            lines -= node.end_lineno - node.lineno + 1
    return lines


def test_no_file_is_too_long():
    lengths = {path: code_lines(path) for path in python_files()}
    assert not {path: lines for path, lines in lengths.items() if lines > LINES_MAX}
