"""Which modules among the application's files release 0.6.0 took for helpers of its tests."""

import pytest

from trizone.testing.check.guessed_helpers import GuessedHelpers
from trizone.testing.check.project_modules import JAVASCRIPT_SUFFIXES, PYTHON_SUFFIXES, ProjectModules

PYTHON_PROJECTS = {
    "a name that says so": (
        {"app/testutils/db.py": "", "app/db_test_helpers.py": "", "test_it.py": "import app.db_test_helpers"},
        2,
    ),
    "such a name in the application": (
        {"ab_test_utils.py": "", "main.py": "import ab_test_utils", "test_it.py": "import ab_test_utils"},
        0,
    ),
    "no importer is found": ({"layer/python/utils.py": "", "main.py": "import_module('utils')"}, 0),
    "a word of its folder": ({"dynamo_utils/store.py": "", "test_it.py": "import dynamo_utils.store"}, 0),
    "a function named cleanup": ({"cleanup/app.py": "", "test_it.py": "import cleanup.app"}, 0),
    "a handler of another name": ({"seed.py": "def main(event, context): ...", "test_it.py": "import seed"}, 0),
    "similar names": ({"latest/utility.py": "", "contest_tools.py": "", "attestation/kit.py": ""}, 0),
    "an application that only tests import": ({"shop.py": "", "test_it.py": "import shop"}, 0),
    "a helper that only tests import": ({"app/factories.py": "", "test_it.py": "from app import factories"}, 1),
    "a test framework": ({"app/tables.py": "import pytest", "test_it.py": "import app.tables"}, 1),
    "helpers of helpers": (
        {"support/a.py": "from . import b", "support/b.py": "from .a import c", "test_it.py": "import support.a"},
        2,
    ),
    "the application imports it": (
        {"app/helpers.py": "", "app/main.py": "from .helpers import load", "test_it.py": "import app.helpers"},
        0,
    ),
    "it does so late": (
        {"src/app/utils.py": "", "src/app/main.py": "def f():\n    import app.utils", "test_it.py": "import app.utils"},
        0,
    ),
    "it does so indirectly": (
        {
            "utils/a.py": "",
            "utils/b.py": "from . import a",
            "main.py": "import utils.b",
            "test_it.py": "import utils.a",
        },
        0,
    ),
    "it imports a namesake": (
        {"seeds/db.py": "", "app/db.py": "", "app/main.py": "from . import db", "test_it.py": "import seeds.db"},
        1,
    ),
    "it has a test of its own": ({"db_helpers.py": "", "test_db_helpers.py": "import db_helpers"}, 0),
    "an entry point": (
        {"support/tickets.py": "def lambda_handler(event, context): ...", "test_it.py": "import support.tickets"},
        0,
    ),
    "comments": ({"tables.py": "# trizone: test code", "testkit.py": "# trizone: application code"}, 1),
    "broken source": ({"helpers.py": "", "main.py": "helpers (", "test_it.py": "import helpers"}, 1),
}
JAVASCRIPT_PROJECTS = {
    "names that say so": ({"src/testutils/db.ts": "", "src/testHelpers.js": "", "__fixtures__/a.js": ""}, 3),
    "a file for setting up": ({"jest.setup.js": "", "src/setupTests.ts": ""}, 2),
    "an application that only tests import": ({"shop.js": "", "test_it.js": "require('./shop')"}, 0),
    "a helper behind an index": (
        {"helpers/db.ts": "", "helpers/index.ts": "export * from './db.js'", "test_it.ts": "import './helpers'"},
        2,
    ),
    "a test framework": ({"tables.ts": "import { expect } from '@jest/globals'", "test_it.ts": "import './tables'"}, 1),
    "the application imports it": (
        {"src/utils/index.js": "", "src/a/main.js": "require('../utils')", "test_it.js": "require('./src/utils')"},
        0,
    ),
    "it does so by an alias": (
        {
            "src/utils/db.ts": "",
            "src/main.ts": 'import { a } from "@/utils/db"',
            "test_it.ts": "import './src/utils/db'",
        },
        0,
    ),
    "it does so late": (
        {"seed.mjs": "", "main.mjs": "await import('./seed.mjs')", "test_it.mjs": "import './seed.mjs'"},
        0,
    ),
    "an entry point": (
        {"support/tickets.js": "exports.getAllHandler = async () => {}", "test_it.js": "require('./support/tickets')"},
        0,
    ),
    "a package of the workspace": ({"libs/utils/src/index.ts": "", "main.ts": "import '@acme/shared-utils'"}, 0),
    "a comment": ({"tables.js": "// trizone: test code"}, 1),
}


@pytest.mark.parametrize(
    ("suffixes", "files", "count"),
    [pytest.param(PYTHON_SUFFIXES, *each, id=f"Python: {name}") for name, each in PYTHON_PROJECTS.items()]
    + [pytest.param(JAVASCRIPT_SUFFIXES, *each, id=f"JS: {name}") for name, each in JAVASCRIPT_PROJECTS.items()],
)
def test_exactly_the_first_files_are_helpers(tmp_path, suffixes, files, count):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    modules = ProjectModules(tmp_path, suffixes, lambda file: file.startswith("test_"))
    others = [each for each in files if not modules.is_test(each)]
    assert list(filter(GuessedHelpers(modules).is_helper, others)) == list(files)[:count]
