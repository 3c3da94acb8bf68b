"""DynamoDB Local's command line, as the container image reads it."""

import pytest

from trizone.__main__ import main
from trizone.errors import CommandError
from trizone.operator_tools.container.java_command import JavaCommand, is_java_command, read_java_command


@pytest.mark.parametrize(
    ("line", "meaning"),
    [
        ("-jar DynamoDBLocal.jar", {}),
        ("java -jar /x/DynamoDBLocal.jar -inMemory -sharedDb", {"in_memory": True, "shared": True}),
        ("-jar DynamoDBLocal.jar --INMEMORY -share --port=81", {"in_memory": True, "shared": True, "port": 81}),
        ("-jar DynamoDBLocal.jar -dbpath ./a -p 9", {"db_path": "./a", "port": 9}),
        ("-Xmx1G -Dsecret=x -jar DynamoDBLocal.jar -disableT", {"ignored": ["-Xmx1G", "-Dsecret", "-disableT"]}),
        ("-Ddb.path=x -jar DynamoDBLocal.jar", {"ignored": ["-Ddb.path"]}),
        ("-cp a.jar Main -novel", {"ignored": ["Main", "-novel"]}),
        ("-cors http://a:1/,*", {"origins": ["http://a:1", "*"]}),
        ("-cors a.test", {"ignored": ["-cors a.test (not of the form http://host)"]}),
        ("-inMemory -dbPath a", {"db_path": "a", "ignored": ["-inMemory (because of -dbPath)"]}),
        ("-jar DynamoDBLocal.jar -h", {"shows": "help"}),
        ("-version", {"shows": "version"}),
    ],
)
def test_the_meaning_of_a_command(line, meaning):
    assert is_java_command(line.split())
    assert read_java_command(line.split()) == JavaCommand(**meaning)


def test_one_element_may_hold_several_words_and_a_path_may_hold_spaces():
    assert read_java_command(["-jar DynamoDBLocal.jar -port 1", "-dbPath", "a b"]) == JavaCommand(1, db_path="a b")


@pytest.mark.parametrize(
    "line", ["-port", "-port x", "-port 65536", "-dbPath -sharedDb", "-d x", "-jar 'a", "-dbPth a"]
)
def test_a_wrong_flag_is_refused(line):
    with pytest.raises(CommandError):
        read_java_command([line])


@pytest.mark.parametrize("line", ["", "-h", "--help", "--version", "container --data /home/dynamodblocal"])
def test_our_own_commands_stay_ours(line):
    assert not is_java_command(line.split())


def test_outside_the_image_the_message_names_both_programs(capsys):
    assert main(["-jar", "DynamoDBLocal.jar"]) == 2
    assert "DynamoDB Local's command; elsewhere run trizone up" in capsys.readouterr().err


@pytest.mark.parametrize("word", ["-DbPaht=/data", "-DB_PATH=/data"])
def test_a_misspelt_data_path_is_no_java_property(word):
    with pytest.raises(CommandError, match="Did you mean -dbPath"):
        read_java_command([word])
