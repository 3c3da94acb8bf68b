"""Stacks that 0.7.0 deployed with its second reading of `.env` and samconfig files never change their names unasked."""

import subprocess
from uuid import uuid4

import pytest

from tests.integration.stacks.driver import ITEM
from tests.support.launching import version_at
from tests.support.samples.stacks import TTL, table, template, write

pytestmark = pytest.mark.extended

STAGE_FILE = {".env.dev": "OTHER=1"}
"""With this, the framework ignores `.env`. The second reading used both."""


def service(name, table_name, **more):
    resources = {"Resources": {"Sacks": table(TableName=table_name) | more}}
    return {"serverless.json": {"service": name, "useDotenv": True, "resources": resources}, ".env": "AGE=old"}


def sam(name, **more):
    sections = {"Parameters": {"Age": {"Type": "String", "Default": "old"}}}
    body = template(sections, Sacks=table(TableName={"Fn::Sub": name + "-${Age}"}, **more))
    config = "default: {deploy: {parameters: {parameter_overrides: {$include: 'file://more.yaml'}}}}"
    return {"template.json": body, "samconfig.yaml": config, "more.yaml": "{}"}


@pytest.fixture
def name():
    return f"p{uuid4().hex[:8]}"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return version_at("edc96e61", tmp_path_factory.mktemp("release") / "source")


@pytest.fixture
def deploy_with_release(release, cluster, tmp_path):
    def deploy(files, *options):
        write(tmp_path, files)
        command = [*release, "stack", "deploy", tmp_path, "--endpoint", cluster.endpoint, *options]
        return subprocess.check_output(command, text=True)

    return deploy


@pytest.mark.parametrize("policy", ["Delete", "Retain"])
def test_a_table_is_not_renamed_even_if_its_items_may_go(cluster, deploy_with_release, tmp_path, name, policy):
    deploy_with_release(service(name, name + "-${env:AGE, 'new'}", UpdateReplacePolicy=policy))
    assert "keeps its tables" in deploy_with_release(STAGE_FILE)
    cluster.client().put_item(TableName=f"{name}-old", Item=ITEM)

    with pytest.raises(ValueError, match=f"would lose its table {name}-old"):
        cluster.deploy(tmp_path, delete_items=True)

    assert cluster.client().scan(TableName=f"{name}-old")["Items"] == [ITEM]
    assert f"{name}-new" not in cluster.client().list_tables()["TableNames"]
    write(tmp_path, {".env.dev": "AGE=old"})
    assert not cluster.deploy(tmp_path).changed


def test_a_table_may_be_renamed_after_a_deployment_that_kept_it(cluster, deploy_with_release, tmp_path, name):
    options = ("--name", name, "--sam-env", "default")
    deploy_with_release(sam(name), *options)
    assert "keeps its tables" in deploy_with_release({"more.yaml": "Age: new"}, *options)
    with pytest.raises(ValueError, match=f"would lose its table {name}-old"):
        cluster.deploy(tmp_path, name=name, sam_env="default")

    write(tmp_path, sam(name, **TTL))
    assert cluster.deploy(tmp_path, name=name, sam_env="default").tables == {"Sacks": f"{name}-old"}
    write(tmp_path, {"more.yaml": "Age: new"})
    assert cluster.deploy(tmp_path, name=name, sam_env="default").tables == {"Sacks": f"{name}-new"}


def test_a_stack_under_another_name_needs_that_name(cluster, deploy_with_release, tmp_path, name):
    deploy_with_release(service(name + "-${env:AGE, 'new'}", "${self:service}"))
    assert "keeps its tables" in deploy_with_release(STAGE_FILE)

    with pytest.raises(ValueError, match=f"stack {name}-new-dev would duplicate the tables of {name}-old-dev"):
        cluster.deploy(tmp_path)

    stacks = cluster.client("cloudformation").describe_stacks()["Stacks"]
    assert [each["StackName"] for each in stacks if name in each["StackName"]] == [f"{name}-old-dev"]
    assert cluster.deploy(tmp_path, name=f"{name}-new-dev").tables == {"Sacks": f"{name}-new"}


def test_another_stage_deploys_beside_a_stack_of_the_release(cluster, deploy_with_release, tmp_path, name):
    deploy_with_release(service(name, name + "-${sls:stage}-${env:AGE}"))
    assert cluster.deploy(tmp_path, stage="prod").tables == {"Sacks": f"{name}-prod-old"}


def test_new_stacks_follow_their_settings(cluster, tmp_path, name):
    write(tmp_path, service(name + "-${env:AGE}", "${self:service}-${env:SIZE, 'small'}"))
    assert cluster.deploy(tmp_path, name=f"{name}-old-dev").tables == {"Sacks": f"{name}-old-small"}
    write(tmp_path, {".env.dev": "AGE=old\nSIZE=$AGE"})
    assert cluster.deploy(tmp_path).tables == {"Sacks": f"{name}-old-old"}
    write(tmp_path, {".env.dev": "AGE=new"})
    assert cluster.deploy(tmp_path).tables == {"Sacks": f"{name}-new-small"}
