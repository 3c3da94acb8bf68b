"""Every rule's finding reaches every view of a cluster."""

import json
from copy import replace

import pytest

from tests.unit.operator_tools.maintenance.surveys import SurveyAnswers
from trizone.cli.report import show
from trizone.cli.status_check import check_status
from trizone.cluster.catalog.roster import AbsentProcesses
from trizone.console.model.cluster_view import ClusterPicture
from trizone.operator_tools.support_bundle.public_status import public_status
from trizone.scenario.health import health_problem
from trizone.toolkit.client import findings
from trizone.toolkit.client.encryption_status import EncryptionStatus
from trizone.toolkit.client.fault_status import InjectedFault
from trizone.toolkit.client.findings import RULES, findings_of
from trizone.toolkit.client.partner_status import PartnerWait
from trizone.toolkit.client.request_status import FailingRequests
from trizone.toolkit.client.room_status import CrowdedNode
from trizone.toolkit.client.sickness_status import ImpairedNode
from trizone.toolkit.client.status_model import ArchiveStatus, NodeProblem, PastEvent, TableStatus

HEALTHY = SurveyAnswers().status()
ROLLED_BACK = replace(HEALTHY, archive=ArchiveStatus("", 0, 0, 0, ("It was rolled back",)))
EVENT = PastEvent("rollback/x", "rollback", "It was rolled back", is_acknowledged=False)
SAVED = "orders.removed-20270102-143000-overwritten"
WAIT = PartnerWait("b1", "storagenode", "b1:7100", "absent", ("a1",), ("orders",), (1,))
EXAMPLES = {
    findings.of_partner_waits: replace(HEALTHY, partner_waits=(WAIT,)),
    findings.of_tables: SurveyAnswers().without("a1").status(),
    findings.of_requests: replace(HEALTHY, failing_requests=(FailingRequests("r", "orders", 9, 20, 30, {"a1": 9}),)),
    findings.of_nodes: SurveyAnswers().without("a2").status(),
    findings.of_other_processes: SurveyAnswers().without("m1").status(),
    findings.of_roster: replace(HEALTHY, absent_processes=(AbsentProcesses("router", "r2", 1, 1),)),
    findings.of_sickness: replace(HEALTHY, impaired=(ImpairedNode("a1", "slow-disk", "", 0, "Check it."),)),
    findings.of_room: replace(HEALTHY, crowded_nodes=(CrowdedNode("a1", 1 << 30, True, ("orders",)),)),
    findings.of_replicas: replace(HEALTHY, problems=(NodeProblem("a1", "halted", (1,), "KeyError", "Restart it."),)),
    findings.of_notices: replace(HEALTHY, node_warnings=("Two nodes have one name. Rename one.",)),
    findings.of_hot_partitions: replace(HEALTHY, partitions=(replace(HEALTHY.partitions[0], unsplittable="one key"),)),
    findings.of_archive: replace(ROLLED_BACK, past_events=(EVENT,)),
    findings.of_keys: replace(HEALTHY, encryption=EncryptionStatus((), (), {}, "The key service does not answer")),
    findings.of_readable_keys: replace(HEALTHY, encryption=EncryptionStatus((), (), {}, "", exposed=("a1",))),
    findings.of_policies: replace(HEALTHY, unmatched_denies=("A Deny never matches.",)),
    findings.of_choices: replace(HEALTHY, upgrade_held=True),
    findings.of_saved_items: replace(HEALTHY, tables=(TableStatus(SAVED, "ACTIVE", {"id": "S"}, 1, 9, ()),)),
    findings.of_faults: replace(HEALTHY, faults=(InjectedFault(1, "throttle", "orders", 20),)),
}


def checked(status, capsys):
    code = check_status(lambda: [status], 0, as_json=True)
    return code, json.loads(capsys.readouterr().out)["causes"]


def test_a_healthy_cluster_has_no_finding_in_any_view(capsys):
    picture = ClusterPicture(HEALTHY)
    assert (picture.health, picture.findings, public_status(HEALTHY)["findings"]) == ("ok", [], [])
    assert (checked(HEALTHY, capsys), health_problem(HEALTHY)) == ((0, []), "")


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.__name__)
def test_each_view_shows_the_rule_s_finding(rule, capsys):
    status = EXAMPLES[rule]
    finding = next(rule(status))
    is_note = finding.severity == "note"
    assert finding.subject
    assert finding.remedy or is_note

    show(status, as_json=False)
    printed = capsys.readouterr().out
    assert (finding.text in printed, finding.remedy in printed) == (True, True)
    code, causes = checked(status, capsys)
    assert (code == 0, finding.line not in [each["text"] for each in causes]) == (is_note, is_note)
    picture = ClusterPicture(status)
    assert (picture.health == "ok", finding.line in picture.findings) == (is_note, True)
    assert finding in public_status(status)["findings"]
    if finding.severity in ("unavailable", "degraded"):
        named = "Node a1 does not answer" if rule is findings.of_tables else findings_of(status)[0].text.rstrip(".")
        assert health_problem(status).startswith(named)  # a missing node comes before the tables that it degrades


def test_an_acknowledged_event_stays_as_a_note_and_passes_the_check(capsys):
    code, (cause,) = checked(replace(ROLLED_BACK, past_events=(EVENT,)), capsys)
    assert (code, "trizone cluster acknowledge rollback" in cause["remedy"]) == (3, True)
    status = replace(ROLLED_BACK, past_events=(replace(EVENT, is_acknowledged=True),))
    assert checked(status, capsys) == (0, [])
    assert [each.severity for each in findings_of(status)] == ["note"]


@pytest.mark.parametrize(("kind", "target"), [("kill", "a1"), ("freeze", "a1"), ("cut-zone", "a")])
def test_a_fault_explains_only_the_nodes_that_it_has_taken_away(kind, target):
    answers = SurveyAnswers().without("a1")
    answers.members["m1"].faults.add(id=4, kind=kind, target=target, left_s=24.2)
    answers.members["m1"].faults.add(id=5, kind="disk-full", target="b1")
    table, node, note = (each.line for each in findings_of(answers.status()))
    assert table.endswith(". Wait for the end of fault 4.")
    assert f"a1 does not answer, because of fault 4 ({kind}), which ends in 25 s. To end fault 4 now" in node
    assert note.startswith("The injected fault 5 (disk-full b1) has no time limit.")
    lines = "\n".join(each.line for each in findings_of(answers.without("b1").status()))
    assert ("Wait for the end" in lines, "b1 does not answer, and was not decommissioned" in lines) == (False, True)


def test_many_tables_in_one_state_do_not_crowd_out_the_cause(capsys):
    status = EXAMPLES[findings.of_tables]
    degraded = replace(HEALTHY.partitions[0], state="degraded")
    tables = tuple(replace(degraded, table=f"table-{number}") for number in range(1_000))
    status = replace(status, partitions=tables, problems=EXAMPLES[findings.of_replicas].problems)
    show(status, as_json=False)
    for shown in (capsys.readouterr().out, "\n".join(ClusterPicture(status).findings)):
        assert (shown.count("is degraded in"), "997 more tables are degraded." in shown) == (3, True)
        assert ("Node a1 does not answer" in shown, "a1 is halted" in shown) == (True, True)
    assert len(checked(status, capsys)[1]) == 1_002
