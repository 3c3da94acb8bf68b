"""The settings beside a template: samconfig.toml, plugins, seeds, other stacks and Serverless Compose."""

import pytest

from tests.support.samples.stacks import write
from trizone.formats.templates.files.loading import LoadOptions, load
from trizone.formats.templates.files.project import fingerprints
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, all_pending

SCOPE = StackScope("shop", "us-east-1", "000000000000")
TEMPLATE = "Parameters: {A: {Type: String}, B: {Type: String}}\nResources: {Q: {Type: AWS::SQS::Queue}}"
DEPLOY = "version = 0.1\n[default.deploy.parameters]\nparameter_overrides = "
YAML = "version: 0.1\ndefault:\n  deploy:\n    parameters:\n      parameter_overrides: "


def configured(folder, files, **options):
    write(folder, {"template.yaml": TEMPLATE, "more.yaml": "[A=1, {B: x y}]", "self.yaml": "file://self.yaml", **files})
    return load(folder, LoadOptions(**{"sam_env": "default", **options}))


@pytest.mark.parametrize(
    "text",
    [
        DEPLOY + r'"A=\"1\" B=\"x y\""',
        DEPLOY + "\"A=1 B='x y'\"",
        DEPLOY + r"'A=1 B=x\ y'",
        DEPLOY + "'''\n  \"A\"=\"1\",\n  B=\"x y\"\n'''",
        DEPLOY + "'ParameterKey=A,ParameterValue=1 ParameterKey=B,ParameterValue=\"x y\"'",
        DEPLOY + "['A=0', 'B=\"x y\"', 'ParameterKey=A,ParameterValue=1']",
        DEPLOY + "{A = 1, B = 'x y'}",
        DEPLOY + "['file://more.yaml']",
        "\ufeff" + DEPLOY.replace("deploy", "global").replace("\n", "\r\n") + "'A=1 B=\"x y\"'",
        YAML + 'A=1 B="x y"',
        YAML + "\n        - A=1\n        - B: x y",
        YAML + "{$include: 'file://more.yaml'}",
        YAML + "{A: 0, $include: ['file://more.yaml', B=other], B: '\"x y\"'}",
        DEPLOY + "{'$include' = 'file://more.yaml'}",
        YAML + "{A: ['', ' 1 ', null], B: x y}",
        YAML + "[{ParameterKey: A, ParameterValue: 1}, [B='x y']]",
    ],
)
def test_each_form_of_parameter_overrides_is_read(tmp_path, text):
    loaded = configured(tmp_path, {"samconfig.yaml" if text.startswith(YAML) else "samconfig.toml": text})
    assert (loaded.parameters, loaded.document.warnings) == ({"A": "1", "B": "x y"}, ())


def test_a_word_that_sam_drops_is_named(tmp_path):
    loaded = configured(tmp_path, {"samconfig.toml": DEPLOY + "'A=x secret B=2'"})
    (warning,) = loaded.document.warnings
    assert (loaded.parameters, "after the value of A" in warning, "secret" in warning) == (
        {"A": "x", "B": "2"},
        True,
        False,
    )


@pytest.mark.parametrize(
    ("overrides", "parameters", "warning"),
    [
        ("'A= B=2'", {"B": "2"}, "A is dropped"),
        ("'A=1 ParameterKey=B,ParameterValue=2'", {"B": "2"}, "A is dropped"),
        ('\'A="1",B="2"\'', {"A": "1"}, "B is dropped"),
        ("{A = true}", {"A": "True"}, "A gets a capital letter"),
    ],
)
def test_pairs_that_sam_drops_or_changes_are_named(tmp_path, overrides, parameters, warning):
    loaded = configured(tmp_path, {"samconfig.toml": DEPLOY + overrides})
    assert (loaded.parameters, [warning in each for each in loaded.document.warnings]) == (parameters, [True])


def test_deploy_wins_over_global_and_the_user_over_both_also_after_sam_build(tmp_path):
    config = """
    [prod.global.parameters]
    stack_name = "live"
    parameter_overrides = "B=global"
    [prod.deploy.parameters]
    parameter_overrides = "A=deploy"
    tags = 'team="a b" app:tier=1'
    [prod.build.parameters]
    stack_name = "other"
    """
    loaded = configured(tmp_path, {"samconfig.toml": config, ".aws-sam/build/template.yaml": TEMPLATE}, sam_env="prod")
    assert (loaded.name, loaded.parameters, loaded.tags) == ("live", {"A": "deploy"}, {"team": "a b", "app:tier": "1"})
    built = load(tmp_path / ".aws-sam/build", LoadOptions(sam_env="prod", parameters={"A": "own"}))
    assert (built.name, built.parameters) == ("live", {"A": "own"})
    plain = load(tmp_path / ".aws-sam/build")
    assert (plain.name, plain.parameters, "--sam-env prod" in plain.document.warnings[0]) == ("build", {}, True)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (None, "no samconfig.toml"),
        ("[prod.deploy.parameters]", "no environment default; choose one of prod"),
        ("[default", "not valid TOML"),
        (DEPLOY + "'A: 1'", "Expected KEY=VALUE"),
        (DEPLOY + "'file://absent.json'", "no TOML, YAML or JSON file"),
        (DEPLOY + "'file://self.yaml'", "nest too deeply"),
        (DEPLOY + "{'$include' = 1}", "takes a string"),
        (DEPLOY + "''\nstack_name = ['a']", "must be a string"),
    ],
)
def test_wrong_settings_are_errors_only_if_they_are_asked_for(tmp_path, text, cause):
    with pytest.raises(TemplateError, match=cause):
        configured(tmp_path, {"samconfig.toml": text} if text else {})
    assert load(tmp_path).parameters == {}


@pytest.mark.parametrize(
    ("files", "given", "advice"),
    [
        (["infra.tf"], "infra.tf", 'endpoints { dynamodb = "http://here:1" }'),
        (["infra.tf"], ".", "Terraform"),
        (["infra.tf.json"], "infra.tf.json", "Terraform"),
        (["cdktf.json", "main.ts"], "main.ts", "Terraform"),
        (["Pulumi.yaml"], ".", "dynamodb' http://here:1"),
        (["Pulumi.yaml", "__main__.py"], "__main__.py", "Pulumi"),
        (["sst.config.ts"], "sst.config.ts", 'dynamodb: "http://here:1"'),
        (["sst.config.ts", ".sst/dist/manifest.json"], ".", "SST 3"),
        (["cdk.json", "app.ts", "state.tf"], "app.ts", "cdk synth"),
        ([], "absent.tf", "No such file"),
    ],
)
def test_projects_of_other_tools_get_advice_for_that_tool(tmp_path, files, given, advice):
    write(tmp_path, dict.fromkeys(files, '{"provider": "export default $config({})"}'))
    with pytest.raises(TemplateError) as raised:
        load(tmp_path / given, LoadOptions(endpoint="http://here:1"))
    assert advice in str(raised.value)


@pytest.mark.parametrize("given", [".", "sst.config.ts"])
def test_the_output_of_sst_2_is_found(tmp_path, given):
    write(tmp_path, {"sst.config.ts": "export default {} satisfies SSTConfig", "dns.tf": ""})
    with pytest.raises(TemplateError, match="npx sst build"):
        load(tmp_path / given)
    stack = {"type": "aws:cloudformation:stack", "properties": {"templateFile": "data.yaml"}}
    write(tmp_path / ".sst/dist", {"manifest.json": {"artifacts": {"dev-data": stack}}, "data.yaml": TEMPLATE})
    assert load(tmp_path / given).name == "dev-data"


SEEDED = """
service: shop
custom:
  %s:
    start: {seed: %s}
    seed:
      base: {sources: [{table: 'a-${sls:stage}', sources: [./one.json], rawsources: [two.json]}]}
      more: {sources: [{table: b, sources: [%s]}]}
resources: {Resources: {Q: {Type: AWS::SQS::Queue}}}
"""


@pytest.mark.parametrize(
    ("section", "start", "parameters", "tables"),
    [
        ("dynamodb", "true", {}, ["a-dev", "a-dev", "b"]),
        ("serverless-dynamodb", "more", {}, ["b"]),
        ("dynamodb", "more", {"seed": "more, base"}, ["b", "a-dev", "a-dev"]),
    ],
)
def test_seeds_are_chosen_by_category(tmp_path, section, start, parameters, tables):
    write(tmp_path, {"serverless.yml": SEEDED % (section, start, "one.json"), "one.json": [], "two.json": []})
    loaded = load(tmp_path, LoadOptions(seed=True, parameters=parameters))
    assert ([each.table for each in loaded.seeds], loaded.parameters) == (tables, {})


@pytest.mark.parametrize(
    ("start", "file", "cause"),
    [
        ("other", "one.json", "no seed category other"),
        ("more", "absent.json", "absent.json of the table b"),
        ("more", "../outside.json", "outside the project"),
        ("more", "'${env:NONE}'", "env:NONE"),
    ],
)
def test_wrong_seeds_are_errors_only_if_they_are_asked_for(tmp_path, start, file, cause):
    write(tmp_path, {"app/serverless.yml": SEEDED % ("dynamodb", start, file), "outside.json": []})
    with pytest.raises(TemplateError, match=cause):
        load(tmp_path / "app", LoadOptions(seed=True))
    assert load(tmp_path / "app").seeds is None


def test_plugins_that_change_tables_are_named(tmp_path):
    named = ["serverless-dynamodb-autoscaling", "serverless-dotenv-plugin"]
    others = ["serverless-dynamodb", "serverless-dynamodb-local", "serverless-offline-dynamodb-streams", "esbuild"]
    write(tmp_path, {"serverless.json": {"service": "a", "plugins": named + others}})
    assert [each.split()[2] for each in load(tmp_path).document.warnings] == named


def test_the_tables_of_plugins_are_lacking_unless_they_are_left_out(tmp_path):
    constructs = {"data": {"type": "database/dynamodb-single-table"}, "jobs": {"type": "queue"}}
    stacks = {"kept": "${file(kept.json)}", "files": {"Resources": {"B": {"Type": "AWS::S3::Bucket"}}}}
    service = {"service": "a", "plugins": ["serverless-plugin-additional-stacks"], "constructs": constructs}
    kept = {"Resources": {"T": {"Type": "AWS::DynamoDB::Table"}}}
    write(tmp_path, {"serverless.json": service | {"custom": {"additionalStacks": stacks}}, "kept.json": kept})
    construct, stack = load(tmp_path).lacking
    assert ("construct data" in construct, "additional stack kept" in stack) == (True, True)
    loaded = load(tmp_path, LoadOptions(parameters={"data": "", "kept": ""}))
    assert (loaded.lacking, loaded.parameters) == ((), {})


@pytest.mark.parametrize(
    ("written", "name", "warnings"),
    [
        ("${cf:base-${sls:stage}.Name}", "given", 0),
        ("${cf(us-east-1):base-dev.Name}", "given", 0),
        ("${cf(eu-west-1):base-dev.Name}", "given", 1),
        ("${cf.us-east-1:base-dev.Name}", "given", 0),
        ("${cf:base-dev.Absent, 'other'}", "other", 1),
        ("${param:fromCompose}", "given-x", 0),
        ("${cf:base-dev.Absent, cf:base-dev.Name}", "given", 1),
        ("${cf:base-dev.Name, 'other'}", "given", 0),
        ("${cf:base-dev.Name, 'given'}-y", "given-y", 0),
        ("${opt:name, ${cf:base-dev.Name}, 'other'}", "given", 0),
        ("${cf:base-dev.Name, 'other'}-${cf:base-dev.Name}", "given-given", 0),
        ("${param:fromCompose, 'other'}", "given-x", 0),
        ("${param:fromCompose, 'given-x'}", "given-x", 0),
        ("${param:absent, 'other'}", "other", 0),
    ],
)
def test_a_service_reads_the_outputs_of_other_stacks(tmp_path, written, name, warnings):
    table = {"Type": "AWS::DynamoDB::Table", "Properties": {"TableName": written}}
    params = {"fromCompose": "${db.Name}-x", "absent": "${db.Absent}"}
    services = {"db": {"path": "db"}, "app": {"path": "./app", "params": params}}
    files = {"serverless-compose.yml": {"services": services}, "db/serverless.yml": "service: base"}
    write(tmp_path, files | {"app/serverless.json": {"service": "app", "resources": {"Resources": {"T": table}}}})
    loaded = load(tmp_path / "app", LoadOptions(outputs=lambda stack: {"Name": "given"} if stack == "base-dev" else {}))
    template = StackTemplate(loaded.document, SCOPE)
    assert (template.properties("T", all_pending)["TableName"], len(template.warnings)) == (name, warnings)
    with pytest.raises(TemplateError, match=r"each service by itself.*db, \./app"):
        load(tmp_path)


def test_compose_names_a_stack(tmp_path):
    service = {"service": "app", "provider": {"stackName": "${param:name}"}}
    compose = {"services": {"app": {"path": "app", "params": {"name": "live"}}}}
    write(tmp_path, {"serverless-compose.yml": compose, "app/serverless.json": service})
    loaded = load(tmp_path / "app")
    assert (loaded.name, loaded.is_named_by_settings) == ("live", True)


def test_clones_of_one_repository_are_one_project(tmp_path):
    urls = {"a": "git@example.com:team/shop.git", "b": "https://token@example.com/team/shop", "c": "/srv/team/blog"}
    write(tmp_path, {f"{name}/.git/config": f'[remote "origin"]\n\turl = {url}\n' for name, url in urls.items()})
    own = set(fingerprints(tmp_path / "a/api"))
    others = ("a/api/.aws-sam/build", "b/api", "b/web", "c/api")
    assert [len(own.intersection(fingerprints(tmp_path / each))) for each in others] == [2, 1, 0, 0]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (DEPLOY.replace("overrides", "override") + "'A=1'", "Did you mean parameter_overrides?"),
        (DEPLOY.replace(".parameters", "") + "'A=1'", "settings go in [default.deploy.parameters]"),
        ("[default.global.parameter]\nstack_name = 'a'", "default.global.parameter is ignored"),
        (DEPLOY + "'A=1'\ns3_prefix = 'a'\nresolve_s3 = true\nprofile = 'a'\nStack-Name = 'a'", "mean stack_name?"),
    ],
)
def test_a_setting_without_effect_is_named(tmp_path, text, expected):
    (warning,) = configured(tmp_path, {"samconfig.toml": text}).document.warnings
    assert expected in warning


def test_an_override_that_the_template_lacks_is_dropped_and_named_without_its_value(tmp_path):
    loaded = configured(tmp_path, {"samconfig.toml": DEPLOY + "'A=1 Undeclared=secret'"})
    (warning,) = loaded.document.warnings
    assert (loaded.parameters, "Undeclared" in warning, "secret" in warning) == ({"A": "1"}, True, False)


@pytest.mark.parametrize("entry", ["{table: b}", "{table: b, source: [one.json]}"])
def test_a_seed_without_sources_is_named(tmp_path, entry):
    service = (SEEDED % ("dynamodb", "true", "")).replace("{table: b, sources: []}", entry)
    write(tmp_path, {"serverless.yml": service, "one.json": [], "two.json": []})
    with pytest.raises(TemplateError, match="table b must list its files in `sources`"):
        load(tmp_path, LoadOptions(seed=True))


@pytest.mark.parametrize(
    ("outputs", "cause"), [(None, "deploy its stack"), ({}, "nor any other"), ({"B": "", "A": ""}, "only A, B")]
)
def test_a_missing_output_is_told_from_a_missing_stack(tmp_path, outputs, cause):
    write(tmp_path, {"serverless.yml": SEEDED % ("dynamodb", "more", "'${cf:base.Misspelt}'")})
    with pytest.raises(TemplateError, match=cause):
        load(tmp_path, LoadOptions(seed=True, outputs={"base": outputs}.get))
