"""The layers, builds, images and variables of a template's functions."""

import pytest

from tests.support.handlers import sam_function, sam_template, serverless_service, write_files
from trizone.formats.templates.files.functions import handlers
from trizone.formats.templates.files.loading import LoadOptions, load
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, all_pending

ARN = "arn:aws:lambda:us-east-1:111111111111:layer:tools:3"


def read(folder, files, **options):
    write_files(folder, files)
    loaded = load(folder, LoadOptions(**options))
    scope = StackScope("shop", "us-east-1", "000000000000", "id")
    (handler,), notes = handlers(loaded, StackTemplate(loaded.document, scope), all_pending)
    return handler, [(str(path.relative_to(folder)), prefix) for path, prefix in handler.layers], notes


def layer(content, method=None):
    metadata = {"BuildMethod": method} if method else {}
    return {"Type": "AWS::Serverless::LayerVersion", "Properties": {"ContentUri": content}, "Metadata": metadata}


@pytest.mark.parametrize(
    ("resource", "files", "expected"),
    [
        (layer("kit"), ["kit/x"], [("kit", "")]),
        (layer("kit.zip"), ["kit.zip"], [("kit.zip", "")]),
        (layer("kit", "python3.12"), ["kit/x"], [("kit", "python")]),
        (
            layer("kit", "nodejs22.x"),
            ["kit/x", ".aws-sam/build/Kit/x"],
            [(".aws-sam/build/Kit", ""), ("kit", "nodejs")],
        ),
        (layer("kit", "makefile"), ["kit/x", ".aws-sam/build/Kit/x"], [(".aws-sam/build/Kit", "")]),
        (
            {"Type": "AWS::Lambda::LayerVersion", "Properties": {"Content": {"S3Key": "abc.zip"}}},
            ["asset.abc/x"],
            [("asset.abc", "")],
        ),
        (layer("kit", "makefile"), ["kit/x"], "run sam build"),
        (layer("kit"), [], "does not exist"),
        (layer("s3://bucket/kit.zip"), [], "is in S3"),
    ],
)
def test_a_layers_content_is_located(tmp_path, resource, files, expected):
    template = sam_template(Kit=resource, Watch=sam_function(Layers=[{"Ref": "Kit"}]))
    _, layers, notes = read(tmp_path, {"template.json": template, **dict.fromkeys(files, "")})
    if isinstance(expected, str):
        assert (layers, expected in notes[0]) == ([], True)
    else:
        assert (layers, notes) == (expected, [])


def test_layers_keep_their_order_through_globals_and_conditions(tmp_path):
    own = [{"Fn::If": ["No", {"Ref": "A"}, {"Ref": "AWS::NoValue"}]}, {"Fn::If": ["No", ARN, {"Ref": "A"}]}, ARN]
    template = sam_template(A=layer("a"), B=layer("b"), Watch=sam_function(Layers=own)) | {
        "Globals": {"Function": {"Layers": [{"Ref": "B"}], "MemorySize": 256}},
        "Conditions": {"No": {"Fn::Equals": [1, 2]}},
    }
    handler, layers, (note,) = read(tmp_path, {"template.json": template, "a/x": "", "b/x": ""})
    assert (layers, handler.memory_mb) == ([("b", ""), ("a", "")], 256)
    assert ARN in note
    assert "--layer" in note


def test_the_layers_and_build_of_a_service_stay_on_this_machine(tmp_path):
    service = serverless_service(
        {"handler": "src/app.handler"},
        layers={"shared-kit": {"path": "kit"}},
        plugins=["serverless-esbuild"],
        custom={"esbuild": {"external": ["sharp"], "define": {"DEBUG": False, "unset": None}, "minify": True}},
    )
    service["provider"]["layers"] = [{"Ref": "SharedDashkitLambdaLayer"}, "${cf:other.Layer}"]
    handler, layers, (note,) = read(tmp_path, {"serverless.json": service, "kit/x": ""})
    assert (layers, handler.memory_mb, "cf:other.Layer" in note) == ([("kit", "")], 1024, True)
    assert handler.build.options == {"external": ["sharp"], "define": {"DEBUG": "false"}}
    assert {(tmp_path / each, "src/app.handler") for each in (".esbuild/.build", ".build")} < set(handler.build.outputs)
    assert "Layer" not in load(tmp_path).body


def test_the_built_template_names_the_output(tmp_path):
    settings = {"EntryPoints": ["src/app.ts"], "MainFields": "module,main", "Banner": ["js=let a = 1"], "Minify": True}
    metadata = {"BuildMethod": "esbuild", "BuildProperties": settings}
    files = {
        "template.json": sam_template(Watch=sam_function(metadata=metadata, Handler="src/app.handler")),
        ".aws-sam/build/template.yaml": sam_template(Watch=sam_function(CodeUri="Watch-Shared")),
    }
    build = read(tmp_path, files)[0].build
    assert build.outputs[0] == (tmp_path / ".aws-sam/build/Watch-Shared", "app.handler")
    assert build[1:] == (("src/app.ts",), {"mainFields": ["module", "main"], "banner": {"js": "let a = 1"}})


def test_a_nested_function_has_its_own_folder_and_its_parents_layer(tmp_path):
    child = sam_template(Watch=sam_function(CodeUri="src", Layers=[{"Ref": "Kit"}]))
    nested = {"Location": "orders/template.json", "Parameters": {"Kit": {"Ref": "Shared"}}}
    resources = {"Shared": layer("kit"), "Data": {"Type": "AWS::Serverless::Application", "Properties": nested}}
    files = {
        "template.json": {"Resources": resources},
        "orders/template.json": child | {"Parameters": {"Kit": {"Type": "String"}}},
        "kit/x": "",
    }
    handler, layers, notes = read(tmp_path, files)
    assert (handler.folder, layers, notes) == (tmp_path / "orders/src", [("kit", "")], [])
    assert handler.build.outputs == ((tmp_path / ".aws-sam/build/Data/Watch", "app.handler"),)


STAGES = """FROM --platform=linux/arm64 public.ecr.aws/lambda/python:3.12-arm64 AS Base
CMD [ "jobs.watch.main" ]
FROM alpine AS tools
CMD ["sh"]
from base
COPY --chmod=644 requirements.txt \\
     code/ ${LAMBDA_TASK_ROOT}/
"""
NODE_IMAGE = 'FROM amazon/aws-lambda-nodejs:22\nCMD ["other.main"]'


def image_function(metadata, **properties):
    function = sam_function(metadata=metadata, PackageType="Image", **properties)
    for name in ("Runtime", "Handler", "CodeUri"):
        function["Properties"].pop(name, None)
    return {"template.json": sam_template(Watch=function)}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (
            image_function({"DockerContext": "box"}) | {"box/Dockerfile": STAGES, "box/code/jobs/watch.py": ""},
            ("python3.12", "jobs.watch.main", "box/code"),
        ),
        (
            image_function(
                {"aws:asset:path": "asset.1", "aws:asset:dockerfile-path": "ci/Image"},
                ImageConfig={"Command": ["dist/app.main"]},
            )
            | {"asset.1/ci/Image": NODE_IMAGE},
            ("nodejs22.x", "dist/app.main", "asset.1"),
        ),
        (
            {
                "serverless.json": serverless_service({"image": {"name": "box", "command": ["app.main"]}})
                | {"provider": {"ecr": {"images": {"box": {"path": "box"}}}}},
                "box/Dockerfile": NODE_IMAGE,
            },
            ("nodejs22.x", "app.main", "box"),
        ),
    ],
)
def test_an_image_runs_from_its_source(tmp_path, files, expected):
    handler, _, (note,) = read(tmp_path, files)
    assert (handler.lambda_runtime, handler.handler, str(handler.folder.relative_to(tmp_path))) == expected
    assert "without its container image" in note


@pytest.mark.parametrize(
    ("metadata", "text", "cause"),
    [
        ({}, NODE_IMAGE, "not built from a folder"),
        ({"DockerContext": "absent"}, NODE_IMAGE, "there is no"),
        ({"DockerContext": "."}, NODE_IMAGE + "\nFROM debian\nCMD [broken", "builds on Lambda's image"),
        ({"DockerContext": "."}, "FROM public.ecr.aws/lambda/python:3.12\nCMD []\nCOPY \0 .", "names a handler"),
    ],
)
def test_other_images_are_named_with_the_cause(tmp_path, metadata, text, cause):
    write_files(tmp_path, image_function(metadata) | {"Dockerfile": text})
    loaded = load(tmp_path)
    template = StackTemplate(loaded.document, StackScope("shop", "us-east-1", "000000000000", "id"))
    found, (note,) = handlers(loaded, template, all_pending)
    assert (found, cause in note) == ([], True)


@pytest.mark.parametrize(
    ("settings", "options", "expected"),
    [
        ({}, {}, {"HOST": "plain", "URL": "//plain/$1", "OWN": "own"}),
        ({"exclude": ["URL"]}, {"stage": "qa"}, {"HOST": "qa", "OWN": "own"}),
        ({"include": ["URL"]}, {"environment": {"HOST": "real"}}, {"URL": "//real/$1", "OWN": "own"}),
        ({"path": ".env.qa"}, {}, {"HOST": "qa", "OWN": "own"}),
        ({"path": "../.env"}, {}, {"OWN": "own"}),
    ],
)
def test_the_dotenv_plugins_variables_reach_only_the_handler(tmp_path, settings, options, expected):
    function, plugins = {"handler": "app.handler", "environment": {"OWN": "own"}}, ["serverless-dotenv-plugin"]
    files = {
        "serverless.json": serverless_service(function, plugins=plugins, useDotenv=True, custom={"dotenv": settings}),
        ".env": 'HOST=plain\nURL="//${HOST}/\\$1"\nOWN=shared',
        ".env.qa": "HOST=qa",
        ".env.dev": "",  # the framework itself then reads nothing else
        "../.env": "OUTSIDE=1",
    }
    handler, _, _ = read(tmp_path / "app", files, **{"environment": {}, **options})
    assert handler.environment == expected
    loaded = load(tmp_path / "app")
    assert "plain" not in loaded.body
    assert ["outside the project" in each for each in loaded.document.warnings] == [True] * (len(expected) == 1)


@pytest.mark.parametrize(("name", "program"), [("serverless.ts", "npx ts-node -T"), ("serverless.js", "node")])
def test_a_service_that_is_a_program_gets_a_command_that_needs_no_account(tmp_path, name, program):
    write_files(tmp_path, {name: ""})
    with pytest.raises(TemplateError, match=f"`{program} -p -e .*{name}.* > printed.json`"):
        load(tmp_path)


def test_a_functions_log_settings_become_the_runtimes_variables(tmp_path):
    template = sam_template(Watch=sam_function()) | {"Globals": {"Function": {"LoggingConfig": {"LogFormat": "JSON"}}}}
    service = serverless_service({"handler": "app.handler", "logs": {"applicationLogLevel": "WARN"}})
    service["provider"]["logs"] = {"lambda": {"logFormat": "JSON"}}
    for name, content, level in (("template.json", template, "INFO"), ("serverless.json", service, "WARN")):
        handler, _, _ = read(tmp_path / level, {name: content})
        assert handler.environment == {"AWS_LAMBDA_LOG_FORMAT": "JSON", "AWS_LAMBDA_LOG_LEVEL": level}
