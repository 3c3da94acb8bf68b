"""What `trizone tables` and `trizone status` claim about encryption, by what each process reports."""

import pytest
from msgspec.structs import replace

from tests.unit.operator_tools.maintenance.surveys import SurveyAnswers
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.key_hiding import key_hiding
from trizone.cluster.features import FLOOR_LEVEL, SUPPORTED_LEVEL
from trizone.cluster.settings import StorageNodeSettings
from trizone.dynamo.table import TableKeys, decode_table, encode_table
from trizone.toolkit.client.findings import ENCRYPTION, causes_of

SERVER = StorageNodeSettings(cluster_id="test", name="a2", zone="a", data="data")


def encrypted_cluster():
    answers = SurveyAnswers()
    answers.catalog.feature_level = SUPPORTED_LEVEL
    (record,) = answers.catalog.tables
    keys = TableKeys("id", "master", {}, ())
    record.definition = encode_table(replace(decode_table(record.definition), encryption=keys))
    for report in answers.reports.values():
        report.encrypted = True
    for each in (*answers.reports.values(), *answers.members.values()):
        each.key_hiding = key_hiding(SERVER, FolderState.ENCRYPTED, has_key_service=True)
    return answers


def claims(answers):
    """The table's word, and the failing findings about encryption."""
    status = answers.status()
    return status.tables[0].encryption, [each.line for each in causes_of(status) if each.subject == ENCRYPTION]


@pytest.mark.parametrize("name", ["a2", "m3"])
@pytest.mark.parametrize(
    ("folder", "settings", "word", "remedy"),
    [
        (FolderState.ENCRYPTED, {}, "on", ""),
        (FolderState.MOVING, {}, "encrypting", ""),
        (FolderState.WAITING, {}, "values-only", "kms:Encrypt"),
        (FolderState.UNAVAILABLE, {}, "values-only", "tune2fs -O encrypt"),
        (FolderState.UNAVAILABLE, {"volume_is_encrypted": True}, "on", ""),
        (FolderState.UNAVAILABLE, {"launch_id": "5be01c6a"}, "values-only", ""),
        (FolderState.UNAVAILABLE, {"ephemeral": True}, "values-only", ""),
    ],
)
def test_one_process_decides_for_all_tables(name, folder, settings, word, remedy):
    answers = encrypted_cluster()
    process = (answers.reports | answers.members)[name]
    process.key_hiding = key_hiding(replace(SERVER, **settings), folder, has_key_service=True)
    shown, findings = claims(answers)
    assert shown == word
    assert [name in each and remedy in each for each in findings] == ([True] if remedy else [])


def test_during_an_upgrade_keys_count_as_readable_and_nothing_fails():
    answers = encrypted_cluster()
    answers.catalog.feature_level = FLOOR_LEVEL
    answers.reports["a1"].ClearField("key_hiding")  # as release 0.7.0
    assert claims(answers) == ("values-only", [])
    answers.reports["a1"].key_hiding = key_hiding(SERVER, FolderState.WAITING, has_key_service=True)
    assert claims(answers) == ("values-only", [])


@pytest.mark.parametrize("name", ["a2", "m3"])
def test_a_process_that_does_not_answer_may_show_keys(name):
    assert claims(encrypted_cluster().without(name)) == ("unconfirmed", [])
