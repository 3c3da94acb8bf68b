"""Each list of variables that tox passes on is extended under the name that the user has given it."""

import pytest

from trizone.toolkit.local.tox_settings import pass_env_settings


@pytest.mark.parametrize(
    ("text", "overrides", "expected"),
    [
        ("", "", "testenv.pass_env"),
        ("\ufeff[testenv]\nPassEnv: A", "", "testenv.passenv"),
        ("[testenv]\n# passenv = A\n[other]\npassenv = A", "", "testenv.pass_env"),
        ("[testenv:{a, b}]\npassenv = A", "", "testenv.passenv testenv:a.passenv testenv:b.passenv"),
        ("[testenv]\npassenv = A\n[testenv:a]\npass_env = B", "", "testenv.passenv testenv:a.pass_env"),
        ("[testenv]\npassenv = A", "testenv.deps=x;testenv.pass_env+=B", "testenv.pass_env testenv.passenv"),
    ],
)
def test_each_section_keeps_its_spelling(tmp_path, monkeypatch, text, overrides, expected):
    (tmp_path / "tox.ini").write_text(text, encoding="utf-8")
    (tmp_path / "tests").mkdir()
    monkeypatch.chdir(tmp_path / "tests")
    assert [each for each in pass_env_settings(overrides) if each.startswith("testenv")] == expected.split()
