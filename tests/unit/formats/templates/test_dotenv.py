"""The `.env` files of a Serverless service. The expected values follow the framework's versions 3 and 4."""

import pytest

from tests.support.samples.stacks import table, write
from trizone.formats.templates.errors import TemplateError, TemplateLimitError
from trizone.formats.templates.files.dotenv import load_file
from trizone.formats.templates.files.loading import LoadOptions, load

THREE = {"frameworkVersion": "^3.38", "useDotenv": True}
FOUR = {"frameworkVersion": "4"}
FILES = {
    ".env": "NAME=shared",
    ".env.qa": "OTHER=1",
    ".env.prod": "TEAM=mill\nNAME=${TEAM}-sacks",
    "conf/.env.lab": "NAME=lab",
    "conf/.env": "NAME=conf",
}


def table_name(folder, settings, files, **options):
    resources = {"Resources": {"Sacks": table(TableName="${env:NAME, 'fallback'}")}}
    write(folder, {"serverless.json": {"service": "mill", "resources": resources, **settings}, **files})
    return load(folder, LoadOptions(**options)).document.data["Resources"]["Sacks"]["Properties"]["TableName"]


@pytest.mark.parametrize(
    ("settings", "stage", "name"),
    [
        (THREE, "dev", "shared"),
        (THREE, "qa", "fallback"),
        (THREE, "prod", "mill-sacks"),
        ({"useDotenv": True}, "qa", "fallback"),
        ({"frameworkVersion": "3"}, "dev", "fallback"),
        (FOUR, "qa", "shared"),
        (FOUR, "prod", "${TEAM}-sacks"),
        (FOUR | {"useDotenv": False}, "dev", "fallback"),
        (FOUR | {"useDotenv": "conf"}, "lab", "shared"),
    ],
)
def test_the_version_decides_which_files_are_read_and_expanded(tmp_path, settings, stage, name):
    assert table_name(tmp_path, settings, FILES, stage=stage) == name


@pytest.mark.parametrize(("paths", "name"), [("conf", "lab"), (["absent", "conf/.env", "conf"], "conf")])
def test_version_4_reads_the_files_and_folders_that_it_is_given(tmp_path, paths, name):
    assert table_name(tmp_path, FOUR | {"useDotenv": paths}, FILES | {".env": ""}, stage="lab") == name


@pytest.mark.parametrize(
    ("files", "name"),
    [
        ({"package.json": {"devDependencies": {"serverless": "^4.4.0"}}}, "shared"),
        ({"node_modules/serverless/package.json": {"version": "4.2.1"}}, "shared"),
        ({"package.json": "{"}, "fallback"),
    ],
)
def test_without_a_declared_version_the_projects_packages_tell_it(tmp_path, files, name):
    assert table_name(tmp_path, {}, FILES | files) == name


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("export  NAME = plain # remark", "plain"),
        ("NAME: colon", "colon"),
        ("NAME=`a # 'b'`", "a # 'b'"),
        ('NAME="one\r\ntwo\\n"\r\n', "one\ntwo\n"),
        ('NAME="a\\"b"', 'a\\"b'),
        ('NAME="a"b', '"a"b'),
        ("NAME=\nNEXT=1", ""),
        ("NAME=$LATER-${REAL}\nLATER=${UNSET:-b}\nREAL=overridden", "b-real"),
        ("NAME=${UNSET:-${REAL}}$UNSET", "real"),
        ("NAME='\\$COST $REAL'", "$COST real"),
        ("NAME=${NAME}x", "${NAME}x"),
    ],
)
def test_values_are_parsed_and_expanded(tmp_path, text, value):
    (tmp_path / ".env").write_bytes(text.encode())
    assert load_file(tmp_path / ".env", {"REAL": "real"}, expands=True)["NAME"] == value


def test_a_file_is_decoded_as_a_template_is(tmp_path):
    (tmp_path / ".env").write_text("A=1\nTOWN=Köln", "utf-16")
    assert load_file(tmp_path / ".env", {}, expands=False) == {"A": "1", "TOWN": "Köln"}
    (tmp_path / ".env").write_text("A=1\nTOWN=Köln", "cp1252")
    with pytest.raises(TemplateError, match=r"\.env:2: The line is not UTF-8"):
        load_file(tmp_path / ".env", {}, expands=False)


def test_expansion_is_bounded(tmp_path):
    write(tmp_path, {".env": "".join(f"V{at}=${{V{at}}}{'x' * 30}\n" for at in range(5_000))})
    with pytest.raises(TemplateLimitError):
        load_file(tmp_path / ".env", {}, expands=True)
