"""Each rule of the setting `strict` is applied, is tested in both positions, and is in the docs."""

import re

from tests.support.sources import PACKAGES, ROOT, python_files
from tools.strict_rules import TARGET, with_current_table
from trizone.dynamo.strict import StrictRule

RULE = re.compile(r"\bStrictRule\.([A-Z_0-9]+)")


def text_of(*folders):
    return "".join((ROOT / path).read_text(encoding="utf-8") for path in python_files(*folders))


def test_every_rule_is_applied():
    assert set(RULE.findall(text_of(*PACKAGES))) - {"NAME"} == set(StrictRule.__members__)


def test_every_rule_is_tested_in_both_positions():
    decorators = re.findall(r"^ *@both_positions\(([^)]*)\)", text_of("tests"), re.MULTILINE)
    assert set(RULE.findall(" ".join(decorators))) == set(StrictRule.__members__)


def test_the_table_in_the_docs_is_current():
    page = TARGET.read_text(encoding="utf-8")
    assert page == with_current_table(page), "Run tools/strict_rules.py, or make generated."


def test_rules_reach_stored_policies_only_as_readings():
    evaluating = ("trizone/dynamo/access/", "trizone/cluster/security/", "router/access/authorization.py")
    files = [path for path in python_files(*PACKAGES) if path.startswith(evaluating)]
    assert [path for path in files if RULE.search((ROOT / path).read_text())] == ["trizone/dynamo/access/readings.py"]


def test_the_upgrade_steps_of_a_release_with_new_rules_mention_the_setting():
    releases = {each.split()[0]: each for each in (ROOT / "CHANGES.md").read_text(encoding="utf-8").split("\n## ")}
    for version in {rule.since for rule in StrictRule} - {"0.4.0"}:  # that release brought the setting
        assert "`strict`" in releases[version].partition("### Upgrading")[2].partition("\n### ")[0], version
