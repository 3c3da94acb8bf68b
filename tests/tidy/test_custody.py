"""Only `Custody` and the migration release the log, or roll back or delete a store."""

import ast
import re

import pytest

from tests.support.sources import PACKAGES, python_files, tree

CUSTODY = "storagenode/storage/custody.py"
KEEPING, STORES = "storagenode/storage/checkpoints/keeping.py", "storagenode/storage/lmdb_stores.py"
OLD_STORES = "trizone/migration/old_stores.py"
GUARDED = {
    # A use, as a pattern of its source text, and the files that implement it for `Custody`.
    r".*stores(\(.*\))?\.(discard|retire|move_out|roll_back|reopen|adopt|forget_checkpoint)": {OLD_STORES},
    r"remove_record": {KEEPING, STORES},
    r"roll_back|write_metas": {STORES, "storagenode/storage/checkpoints/record.py"},
    r"(?!.*custody\.).*\.base_position =": {KEEPING},
    # These let another generation take over. `Custody` decides which one a start uses.
    r".*generation\.(swap|choose|keep)": {
        "storagenode/replicas/replacing/replacer.py",
        OLD_STORES,
    },
    # Besides a checkpoint, these let the log be trimmed: a peer's file, and a log replica's leader.
    r".*log\.append_snapshot": {
        "storagenode/replicas/raft_driver.py",
        "storagenode/trimming/trimmer.py",
    },
}


def uses(module):
    """Yield the text of each name and attribute, with ` =` if it is assigned."""
    for node in ast.walk(module):
        if isinstance(node, ast.Name | ast.Attribute):
            yield ast.unparse(node) + (" =" if isinstance(node.ctx, ast.Store) else "")


def intrusions(path, module):
    allowed = {pattern for pattern, files in GUARDED.items() if path in files}
    return [use for use in uses(module) if any(re.fullmatch(each, use) for each in GUARDED.keys() - allowed)]


def test_no_other_module_destroys_a_durable_state():
    paths = [
        path
        for path in python_files(*PACKAGES)
        if path.startswith(("storagenode/", "trizone/cli/node", "trizone/migration/"))
    ]
    assert intrusions("elsewhere", tree(CUSTODY))
    assert not {path: found for path in paths if path != CUSTODY and (found := intrusions(path, tree(path)))}


def test_only_the_stores_delete_folders():
    paths = [path for path in python_files(*PACKAGES) if path.startswith("storagenode/")]
    deleting = {path for path in paths if any(use.endswith(("remove_tree", "rmtree")) for use in uses(tree(path)))}
    assert deleting == {STORES, "storagenode/storage/generations.py", "storagenode/storage/trash.py"}


@pytest.mark.parametrize(
    "code",
    [
        "self._stores.discard(*ids)",
        "partial(parts.stores.retire, 1, 2)",
        "_stores(folder).roll_back(1, 2)",
        "remove_record(disk, folder)",
        "checkpoints.base_position = 0",
        "staged.generation.swap(store)",
        "executor.run(generation.choose)",
        "self._log.append_snapshot(partition, epoch, position)",
    ],
)
def test_each_way_is_recognized(code):
    assert intrusions("elsewhere", ast.parse(code))
