"""Finds the modules that release 0.6.0 took for helpers of tests, and so did not check.

A baseline of that release knows none of their sites, so their findings are deferred. These rules must not change.
A module was a helper if any of these held:

- It has the comment "trizone: test code".
- Its name or folder says so, as `testutils` does.
- A test imports it and only test code does, no test is named after it, and it is no entry point. It must also import a
  test framework, or have a name or folder such as `helpers` or `factories`.

The comment "trizone: application code" overrode the last two.
"""

from __future__ import annotations

import ast
import os
import re
import warnings
from collections.abc import Iterator
from functools import cache, cached_property
from pathlib import PurePath
from typing import Final, NamedTuple

from trizone.testing.check.project_modules import JAVASCRIPT_SUFFIXES, PYTHON_SUFFIXES, ProjectModules

_HELPER_NAME: Final = re.compile(
    r"(?:^|-)(?:test|tests|testing|spec|e2e)-?(?:util|utilities|helper|support|kit|lib|tool|fixture|setup|harness)s?(?:-|$)"
    r"|^(?:jest|vitest|mocha)-(?:global-?)?(?:setup|teardown)$|^setup-?tests?$"
)
"""Matches the words of a name, joined by hyphens."""
_HELPER_FOLDERS: Final = frozenset(("__fixtures__", "__helpers__", "__utils__", "__test__"))
_SUGGESTIVE_NAME: Final = re.compile(
    r"(?:^|-)(?:(?:helper|util|fixture|seed|seeder|mock|fake|stub|testdata)s?"
    r"|factory|factories|utilities|support|seeding|harness|setup|teardown|cleanup|testing|e2e)(?:-|$)"
)
_STEPS: Final = frozenset(("setup", "teardown", "cleanup"))
"""As a folder's name, these are more likely to be those of a function of the application."""
_TEST_WORDS: Final = frozenset(("test", "tests", "spec"))
_ENTRY_POINT: Final = re.compile(
    r"handler\b\s*[(=:,}]|\(\s*event\b[^()]*,\s*_?context\b|__main__|require\.main|^#!", re.IGNORECASE
)
_FRAMEWORKS: Final = frozenset(
    (
        *("pytest", "pytest_asyncio", "unittest", "moto", "hypothesis"),
        *("vitest", "@jest", "node:test", "mocha", "chai", "sinon", "aws-sdk-client-mock"),
    )
)
_SPECIFIER: Final = re.compile(r"""\b(?:from|import|require)\s*\(?\s*["']([^"'\n]+)["']""")
_PACKAGE_FILES: Final = ("index", "__init__")


class _ModulePath(NamedTuple):
    """A module's path. Unless it `is_from_root`, its beginning is unknown, as with an alias or a search path."""

    parts: tuple[str, ...]
    is_from_root: bool = False

    def may_name(self, module: tuple[str, ...]) -> bool:
        """Return whether this may be the module with these parts."""
        return module == self.parts or (not self.is_from_root and module[-len(self.parts) :] == self.parts)


class GuessedHelpers:
    """The guesses of release 0.6.0 about a project's modules."""

    def __init__(self, modules: ProjectModules) -> None:
        imports = _python_imports if modules.suffixes == PYTHON_SUFFIXES else _javascript_imports
        self._modules = modules
        self._is_test = modules.is_test
        self._text = modules.text
        self._imports = cache(lambda file: list(imports(file, self._text(file))))

    def is_helper(self, file: str) -> bool:
        """Return whether a file that is no test counted as test code all the same."""
        return self._is_helper(file, {file}) and (self._is_declared(file) or self._is_used_by_a_test(file, {file}))

    def _is_helper(self, file: str, seen: set[str]) -> bool:
        """Decide for one file. The importers in `seen` are being decided too, and so are not asked again."""
        if role := self._modules.declared_role(file):
            return role == "test"
        module = _module_of(file)
        names = ["-".join(_words(each)) for each in module]
        if self._is_declared(file):
            return True
        is_suggested = _suggests_a_helper(names) or self._imports_a_framework(file)
        if not is_suggested or _ENTRY_POINT.search(self._text(file)) or _words(module[-1]) in self._tested_names:
            return False
        for importer in self._importers(module):
            if importer not in seen and not self._is_test(importer):
                seen.add(importer)
                if not self._is_helper(importer, seen):
                    return False
        return True

    def _is_declared(self, file: str) -> bool:
        """Return whether a comment or the beginning of a name says that it serves tests, whoever imports it."""
        module = _module_of(file)
        is_named = any(_HELPER_NAME.match("-".join(_words(each))) for each in module)
        return is_named or bool(_HELPER_FOLDERS.intersection(module) or self._modules.declared_role(file))

    def _is_used_by_a_test(self, file: str, seen: set[str]) -> bool:
        """Return whether a chain of imports leads to it from test code. Without one, an import may have been missed."""
        for importer in self._importers(_module_of(file)):
            if importer not in seen:
                seen.add(importer)
                if self._is_test(importer) or self._is_declared(importer) or self._is_used_by_a_test(importer, seen):
                    return True
        return False

    def _imports_a_framework(self, file: str) -> bool:
        if not any(each in self._text(file) for each in _FRAMEWORKS):
            return False  # this spares the parsing
        return any(not each.is_from_root and each.parts[0] in _FRAMEWORKS for each in self._imports(file))

    def _importers(self, module: tuple[str, ...]) -> Iterator[str]:
        mentioning = (each for each in self._modules.files if module[-1] in self._text(each))
        return (each for each in mentioning if any(named.may_name(module) for named in self._imports(each)))

    @cached_property
    def _tested_names(self) -> set[tuple[str, ...]]:
        """The words in the names of test files, without those such as "test"."""
        names = (_words(PurePath(each).stem) for each in self._modules.files if self._is_test(each))
        tests = (each for each in names if _TEST_WORDS.intersection(each))
        return {tuple(word for word in each if word not in _TEST_WORDS) for each in tests}


def _suggests_a_helper(names: list[str]) -> bool:
    """Return whether a word of the module's own name, or the whole name of one of its folders, is that of a helper."""
    *folders, own = names
    is_in_folder = any(_SUGGESTIVE_NAME.fullmatch(each) and each not in _STEPS for each in folders)
    return is_in_folder or bool(_SUGGESTIVE_NAME.search(own)) or any(map(_HELPER_NAME.search, names))


def _words(name: str) -> tuple[str, ...]:
    """Split a name in any of the usual styles into its words, in lower case."""
    return tuple(re.findall(r"[^\W_]+", re.sub(r"(?<=[a-z])(?=[A-Z])", "-", name).lower()))


def _module_of(path: str) -> tuple[str, ...]:
    """Return the parts of the path by which a file is imported."""
    file = PurePath(path)
    parts = (file.with_suffix("") if file.suffix in (".py", *JAVASCRIPT_SUFFIXES) else file).parts
    return parts[:-1] if len(parts) > 1 and parts[-1] in _PACKAGE_FILES else parts


def _python_imports(file: str, text: str) -> Iterator[_ModulePath]:
    """Yield each module that an import statement may load, including its packages."""
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # such as those about escapes in strings
            tree = ast.parse(text)
    except (SyntaxError, ValueError, RecursionError):
        return
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            level = getattr(node, "level", 0)
            base = PurePath(file).parts[:-level] if level else ()
            for each in node.names:
                dotted = ".".join(filter(None, (getattr(node, "module", None), each.name))).split(".")
                yield from (_ModulePath((*base, *dotted[: end + 1]), level > 0) for end in range(len(dotted)))


def _javascript_imports(file: str, text: str) -> Iterator[_ModulePath]:
    """Yield what a file imports or requires. The first part of "@/db" or "@app/db" may be an alias of any folder."""
    for specifier in _SPECIFIER.findall(text):
        if specifier.startswith("."):
            yield _ModulePath(_module_of(os.path.normpath(os.path.join(os.path.dirname(file), specifier))), True)
        elif parts := _module_of(specifier):
            yield _ModulePath(parts)
            yield _ModulePath(parts[1:] or (parts[0].lstrip("@~#$"),))
