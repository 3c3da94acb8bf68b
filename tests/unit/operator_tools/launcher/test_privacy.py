"""The tokens of `trizone up`."""

import pytest

from trizone.operator_tools.launcher.privacy import TOKEN_FILE, tokens


def test_regions_that_start_apart_share_only_the_regions_token(tmp_path):
    found = []
    for name, has_auth in (("east", True), ("west", True), ("south", False)):
        (tmp_path / name).mkdir()
        found.append(tokens(tmp_path / name, {}, has_auth=has_auth, has_regions=True))
    assert len({each["regions_token"] for each in found}) == 1
    assert len({each.get("join_token") for each in found}) == 3


@pytest.mark.parametrize(("settings", "has_auth"), [({}, False), ({"join_token": "the user's own token"}, True)])
def test_no_token_is_drawn_without_need(tmp_path, settings, has_auth):
    assert tokens(tmp_path / "east", settings, has_auth=has_auth, has_regions=True) == {}
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("spoil", [lambda file: file.chmod(0o644), lambda file: file.write_text("cut")])
def test_a_token_stays_until_it_was_exposed_or_cut_short(tmp_path, spoil):
    def token():
        return tokens(tmp_path, {}, has_auth=True, has_regions=False)["join_token"]

    first = token()
    assert token() == first
    spoil(tmp_path / TOKEN_FILE)
    second = token()
    assert (second != first, len(second), token()) == (True, 64, second)
