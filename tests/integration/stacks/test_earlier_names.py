"""Stacks whose tables have their names from an earlier reading of the project's settings."""

from uuid import uuid4

import pytest

from tests.integration.stacks.driver import ITEM
from tests.support.samples.stacks import TTL, table, template, write
from trizone.errors import RefusedError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.stacks import StackClient, StackSource
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended


def service(name, written="${env:SACKS, 'new'}", **more):
    """Return files that the earlier reading takes for the table NAME-old, also without the stage's file."""
    resources = {"Resources": {"Sacks": table(TableName=f"{name}-{written}", **more)}}
    return {"serverless.json": {"service": name, "useDotenv": True, "resources": resources}, ".env": "SACKS=old"}


def sam(name, **more):
    sections = {"Parameters": {"Age": {"Type": "String", "Default": "old"}}}
    body = template(sections, Sacks=table(TableName={"Fn::Sub": name + "-${Age}"}, **more))
    config = "default: {deploy: {parameters: {parameter_overrides: {$include: 'file://more.yaml'}}}}"
    return {"template.json": body, "samconfig.yaml": config, "more.yaml": "{}"}


@pytest.fixture
def deploy(cluster, tmp_path):
    client = StackClient(RouterClient(parse_endpoint(cluster.endpoint), {}))

    def run(name, files):
        write(tmp_path, files)
        source = StackSource(tmp_path, name, sam_env="default" if "samconfig.yaml" in files else None)
        with client.planned(source) as plan:
            return client.apply(plan, delete_items=False)

    return run


@pytest.mark.parametrize(("project", "misread"), [(service, {".env.dev": "OTHER=1"}), (sam, {"more.yaml": "Age: new"})])
def test_an_existing_stack_keeps_its_tables_name_and_a_new_one_gets_the_right_one(cluster, deploy, project, misread):
    name = f"p{uuid4().hex[:8]}"
    assert deploy(name, project(name)).tables == {"Sacks": f"{name}-old"}
    cluster.client().put_item(TableName=f"{name}-old", Item=ITEM)
    kept = deploy(name, project(name, **TTL) | misread)
    assert (kept.tables, kept.changed) == ({"Sacks": f"{name}-old"}, True)
    assert f"{name}-old instead of {name}-new" in kept.warnings[0]
    assert cluster.client().scan(TableName=f"{name}-old")["Items"] == [ITEM]
    for _ in range(2):
        fresh = deploy(f"{name}-2", project(name) | misread)
        assert (fresh.tables, fresh.warnings) == ({"Sacks": f"{name}-new"}, [])


@pytest.mark.parametrize(
    ("project", "misread"),
    [(lambda name: service(name, "${env:SACKS}"), {".env.dev": ""}), (sam, {"more.yaml": "file://absent.yaml"})],
)
def test_an_existing_stack_still_deploys_if_its_own_tool_would_fail(deploy, project, misread):
    name = f"p{uuid4().hex[:8]}"
    deploy(name, project(name))
    assert f"keeps its tables ({name}-old)" in deploy(name, project(name) | misread).warnings[0]


def test_an_edited_name_still_replaces_the_table(deploy):
    name = f"p{uuid4().hex[:8]}"
    deploy(name, service(name))
    edited = deploy(name, service(name) | {".env.dev": "AGE=young\nSACKS=$AGE"})
    assert (edited.tables, edited.warnings) == ({"Sacks": f"{name}-young"}, [])


@pytest.mark.parametrize("mistake", ["file://absent.yaml", "Age: wrong"])
def test_a_mistake_does_not_take_a_new_stack_back_to_the_earlier_names(deploy, mistake):
    name = f"p{uuid4().hex[:8]}"
    files = sam(name) | {"more.yaml": "Age: new"}
    files["samconfig.yaml"] = files["samconfig.yaml"].replace("{$include", "{Age: old, $include")
    sections = {"Parameters": {"Age": {"Type": "String", "AllowedValues": ["old", "new"]}}}
    sacks = table(TableName={"Fn::Sub": name + "-${Age}"})
    files["template.json"] = template(sections, Sacks=sacks, Bins=table(TableName=f"{name}-bins"))
    assert deploy(name, files).tables == {"Sacks": f"{name}-new", "Bins": f"{name}-bins"}
    with pytest.raises(RefusedError, match=r"absent\.yaml|Age"):
        deploy(name, files | {"more.yaml": mistake})
