"""Background work starts through `trizone/cluster/runtime/tasks.py`, so that no task ends unnoticed."""

import ast

from tests.support.sources import PACKAGES, ROOT, python_files, tree

BARE = ("create_task", "ensure_future")
ALLOWED = {
    "trizone/cluster/runtime/tasks.py": "*",
    # Request paths: the task serves one request or connection, and reports its errors there.
    "trizone/cache/connection.py": "_begin",
    "trizone/cluster/clients/catalog.py": "_refresh_soon",
    "trizone/cluster/net/handler_tasks.py": "start",
    "trizone/cluster/net/listener.py": "*",
    "trizone/cluster/net/local_streams.py": "*",
    "trizone/cluster/requests/executor.py": "*",
    "trizone/cluster/requests/lane.py": "*",
    "trizone/cluster/net/sender.py": "*",
    "router/gateway.py": "*",
    "router/reads/index_wait.py": "*",
    "router/admin/status_page.py": "*",
    # A program waits for the first of several things, such as its service and a signal.
    "trizone/cluster/process.py": "until_stopped",
    "router/__main__.py": "_unless",
    "storagenode/__main__.py": "_run_node _started",
    "trizone/operator_tools/launcher/launcher.py": "run serve _start_up",
    "trizone/operator_tools/launcher/regions.py": "_run",
    "trizone/operator_tools/launcher/supervisor.py": "*",
    # This runs in a user's project, which has only the standard library. The task's error is a result.
    "trizone/testing/check/plugin/second_call.py": "run_in_task",
}
"""The functions of each file that may start a task themselves."""


def _starters(module: ast.Module) -> set[str]:
    """The functions that start a bare task. A task of an `asyncio.TaskGroup` named `group` fails its owner."""
    return {
        function.name
        for function in ast.walk(module)
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef)
        for node in ast.walk(function)
        if getattr(node, "attr", getattr(node, "id", "")) in BARE and not ast.unparse(node).startswith("group.")
    }


def test_only_listed_functions_start_bare_tasks() -> None:
    paths = [path for path in python_files(*PACKAGES) if any(word in (ROOT / path).read_text("utf-8") for word in BARE)]
    found = {path: names for path in paths if (names := _starters(tree(path)))}
    unlisted = {
        path: extra
        for path, names in found.items()
        if ALLOWED.get(path) != "*" and (extra := names - set(ALLOWED.get(path, "").split()))
    }
    assert not unlisted, "Use Tasks.essential, Tasks.restarting or start from trizone/cluster/runtime/tasks.py."
    assert not ALLOWED.keys() - found.keys(), "These files start no task any more: take them off the list."


def test_the_check_finds_each_spelling() -> None:
    source = (
        "def a(): asyncio.create_task(x)\n"
        "def b(): asyncio.get_running_loop().create_task(x)\n"
        "async def c(): ensure_future(x)\n"
        "def d(): group.create_task(x)\n"
    )
    assert _starters(ast.parse(source)) == {"a", "b", "c"}
