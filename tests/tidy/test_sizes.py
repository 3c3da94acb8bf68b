"""Files and classes stay small enough to have one job."""

import ast

from tests.support.sources import PACKAGES, ROOT, python_files, statements, tree

SOURCE_LINES_MAX = 500
TEST_LINES_MAX = 600
PUBLIC_METHODS_MAX = 20
LARGE_CLASSES = {
    "autoadmin/executor.py:Control": "the one writer of the catalog, with the view of the nodes that its plans need",
    "autoadmin/plans/situation.py:Situation": "read-only values that the planners share, each computed once per plan",
    "trizone/api/partiql/build.py:_Builder": "the parser calls one method for each rule of the grammar",
    "storagenode/log/node_log.py:NodeLog": "each kind of record has its methods, and all share one order on disk",
    "storagenode/replicas/hosted.py:HostedReplica": "the one shell that performs a replica's effects",
    "storagenode/storage/lmdb_store.py:LmdbStore": "it implements the interface of stores, and can pin its file",
    "storagenode/storage/memory_store.py:MemoryStore": "it implements the interface of stores",
    "storagenode/storage/store.py:Store": "it adds a store's files to the reads and writes of `StoreRows`",
    "trizone/faults.py:Faults": "a public interface with one method for each kind of fault",
    "trizone/replication/leadership.py:Leadership": "lease, hand-over and progress begin and end with one epoch",
    "trizone/replication/replica.py:Replica": "the core's interface: its events, and read-only views of its state",
    "trizone/replication/state.py:State": "the data that the core's parts share, with the values derived from it",
    "trizone/testing/redirect/regional_faults.py:RegionalFaults": "it inherits the public interface of Faults",
    "trizone/toolkit/client/cluster_client.py:ClusterClient": "one method for each call that commands make",
}
"""The classes that may have more, and why."""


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
    assert not {
        path: lines
        for path, lines in lengths.items()
        if lines > (TEST_LINES_MAX if path.startswith("tests/") else SOURCE_LINES_MAX)
    }


def classes_in(module):
    return {node.name: node for node in statements(module) if isinstance(node, ast.ClassDef)}


def methods_of(node, classes):
    """The names of a class's methods and properties, with those inherited from `classes`."""
    names = {each.name for each in node.body if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)}
    for base in node.bases:
        parent = classes.get(ast.unparse(base).partition("[")[0].rpartition(".")[2], node)
        if parent is not node:
            names |= methods_of(parent, classes)
    return names


def public_methods_of(node, classes):
    return {name for name in methods_of(node, classes) if not name.startswith("_")}


def test_only_the_listed_classes_have_many_public_methods():
    by_file = {path: classes_in(tree(path)) for path in python_files(*PACKAGES)}
    everywhere = {name: node for classes in by_file.values() for name, node in classes.items()}
    assert LARGE_CLASSES.keys() == {
        f"{path}:{name}"
        for path, classes in by_file.items()
        for name, node in classes.items()
        if len(public_methods_of(node, everywhere | classes)) > PUBLIC_METHODS_MAX
    }


def test_inherited_methods_count_and_private_ones_do_not():
    source = "class A:\n def a(s): ...\nclass B(m.A[int]):\n def _b(s): ...\nclass C(B):\n def c(s): ..."
    classes = classes_in(ast.parse(source))
    assert public_methods_of(classes["C"], classes) == {"a", "c"}
