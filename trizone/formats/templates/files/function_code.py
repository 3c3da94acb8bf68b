"""Finds the local files of a template's Lambda function: its source, its layers, and its build's settings and output.

A layer is returned as parts. Each is a local folder or zip file, with the folder under /opt where Lambda would put it.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from trizone.formats.templates import kinds
from trizone.formats.templates.document import listed, members
from trizone.formats.templates.errors import TemplateError, TemplateLimitError, UnknownValueError
from trizone.formats.templates.files.bundling import SERVICE, esbuild_options
from trizone.formats.templates.files.images import ImageSource, image_source
from trizone.formats.templates.files.reading import ProjectFiles
from trizone.formats.templates.intrinsics import function_of
from trizone.formats.templates.parameters import as_text
from trizone.formats.templates.stack import Deployed, StackTemplate

SAM_BUILD: Final = ".aws-sam/build"
_CODE_MEMBERS: Final = {
    kinds.SAM_FUNCTION: "CodeUri",
    kinds.FUNCTION: "Code",
    "AWS::Serverless::LayerVersion": "ContentUri",
    "AWS::Lambda::LayerVersion": "Content",
}
_LAYER_ADVICE: Final = "If the handler needs it, install its packages, or give a folder or zip file with --layer."


class TemplateBuild(NamedTuple):
    """The build of a function.

    `outputs` has the folders that it writes, each with the handler's name there. The other fields are for esbuild, and
    `options` is None if the function is not bundled.
    """

    outputs: tuple[tuple[Path, str], ...] = ()
    entry_points: tuple[str, ...] = ()
    options: dict[str, Any] | None = None


class ResourceCode:
    """The code of a function or a layer. `project` is the top template's folder. Its methods raise TemplateError."""

    def __init__(self, template: StackTemplate, logical_id: str, deployed: Deployed, project: Path) -> None:
        self._template = template
        self._logical_id = logical_id
        self._deployed = deployed
        self._project = project
        self._resource = template.processed["Resources"][logical_id]
        self._metadata = members(self._resource.get("Metadata"))
        self.base = project / str(self._metadata.get(kinds.FOLDER, "."))
        """The folder of the resource's own template."""

    def node(self, *path: str) -> Any:
        """Return a property as it is written."""
        node = self._resource.get("Properties")
        for step in path:
            node = members(node).get(step)
        return node

    def value(self, *path: str) -> Any:
        """Return a property's value."""
        return self._evaluate(self.node(*path), *path)

    def location(self, *, may_be_zipped: bool = False) -> Path:
        """Return the folder of the code, which need not exist."""
        member = _CODE_MEMBERS[self._resource["Type"]]
        written = self.node(member)
        key = self.node(member, "S3Key")
        asset = self._metadata.get("aws:asset:path")
        if isinstance(asset, str):
            return self.base / asset
        if isinstance(key, str):
            # CDK keeps the code for the key HASH.zip in asset.HASH: next to the template, or for a stage one folder up.
            names = [f"asset.{key.removesuffix('.zip')}"]
            if may_be_zipped:
                names.append(f"asset.{key}")
            places = (folder / name for folder in (self.base, self.base.parent) for name in names)
            if found := next(filter(os.path.exists, places), None):
                return found
        location = self.value(member) if function_of(written) else written or "."
        refused = () if may_be_zipped else (".zip", ".jar")
        if not isinstance(location, str) or "://" in location or location.endswith(refused):
            raise self._template.error("Its code is in S3 or an archive, not in a folder.", self._logical_id, member)
        return self.base / location.replace("\\", "/")

    def image(self) -> ImageSource | None:
        """Return the source of the function's container image, or None if it has no image."""
        if self.value("PackageType") != "Image":
            return None
        context = self._metadata.get("aws:asset:path", self._metadata.get("DockerContext"))
        file = self._metadata.get("aws:asset:dockerfile-path") or self._metadata.get("Dockerfile") or "Dockerfile"
        words = listed(self.value("ImageConfig", "Command"))
        command = as_text(words[0]) if words else ""
        if not isinstance(context, str):
            raise TemplateError("Its container image is not built from a folder of the project.")
        return image_source(self.base / context, str(file), command)

    def build(self, handler: str) -> TemplateBuild:
        """Return how SAM or Serverless builds this function."""
        if service := members(self._metadata.get(SERVICE)):  # `serverless.py` adds this to a service's functions
            outputs = tuple((self.base / str(each), handler) for each in listed(service.get("outputs")))
            options = service.get("options")
            return TemplateBuild(outputs, (), None if options is None else esbuild_options(options))
        if (built := self._sam_output()) is None:
            return TemplateBuild()
        folder, properties = built
        names = [str(properties.get("Handler", handler)), handler, handler.rpartition("/")[2]]  # SAM may shorten it
        outputs = tuple((folder, each) for each in dict.fromkeys(names))
        if self._metadata.get("BuildMethod") != "esbuild":
            return TemplateBuild(outputs)
        settings = members(self._metadata.get("BuildProperties"))
        entries = tuple(each for each in listed(settings.get("EntryPoints")) if isinstance(each, str))
        return TemplateBuild(outputs, entries, esbuild_options(settings))

    def layers(self, notes: list[str]) -> list[tuple[Path, str]]:
        """Return the content of the function's layers in order, each part with its folder in /opt.

        For a layer that is not on this machine, add a sentence to `notes`.
        """
        found: list[tuple[Path, str]] = []
        for each in self._chosen(self.node("Layers")):
            try:
                found += self._layer(each)
            except TemplateLimitError:
                raise
            except TemplateError as error:
                notes.append(f"A layer of {self._logical_id} is left out. {error.reason.rstrip('.')}. {_LAYER_ADVICE}")
        return found

    def _evaluate(self, node: Any, *path: str) -> Any:
        return self._template.value(node, ("Resources", self._logical_id, "Properties", *path), self._deployed)

    def _chosen(self, node: Any) -> list[Any]:
        """Return the elements of a list that may be a branch of `Fn::If`, without evaluating them."""
        match node:
            case {"Fn::If": [condition, yes, no]}:
                with suppress(TemplateError):  # `_layer` reports it
                    holds = self._evaluate({"Fn::If": [condition, "yes", ""]}, "Layers")
                    return self._chosen(yes if holds else no)
        return listed(node)

    def _layer(self, reference: Any) -> list[tuple[Path, str]]:
        """Return the parts of the layer that an element of `Layers` refers to."""
        try:
            arns = self._evaluate(reference, "Layers")
        except UnknownValueError as error:
            # This is the normal case. Layers are not deployed, so a reference to one of the template's own layers has
            # no value, and the error has that layer's logical id.
            name = error.name.partition(".")[0]
            if path := members(members(self._metadata.get(SERVICE)).get("layers")).get(name):
                return _existing(name, [(self.base / str(path), "")])
            kind = str(members(self._template.processed["Resources"].get(name)).get("Type"))
            if kind not in _CODE_MEMBERS or kind in kinds.FUNCTIONS:
                raise
            return ResourceCode(self._template, name, self._deployed, self._project)._content()
        if arns:
            raise TemplateError(f"{', '.join(map(as_text, listed(arns)))} is only an ARN")
        return []

    def _content(self) -> list[tuple[Path, str]]:
        """Return this layer's parts. Its source comes after its build, so that edits take effect."""
        try:
            source = self.location(may_be_zipped=True)
        except TemplateError:
            raise TemplateError(f"The content of {self._logical_id} is in S3") from None
        method = str(self._metadata.get("BuildMethod", ""))
        built = self._sam_output()
        if not method or built is None:
            return _existing(self._logical_id, [(source, "")])
        output, _ = built
        if prefix := next((each for each in ("python", "nodejs") if method.startswith(each)), ""):
            parts = [(output, ""), (source, prefix)]
            if os.path.isdir(source / prefix):  # the source already has the layout of /opt
                parts.append((source, ""))
            return _existing(self._logical_id, parts)
        if os.path.isdir(output):
            return [(output, "")]
        if os.path.isdir(source / "python") or os.path.isdir(source / "nodejs"):
            return [(source, "")]
        raise TemplateError(f"{self._logical_id} has not been built; run sam build")

    def _sam_output(self) -> tuple[Path, dict[str, Any]] | None:
        """Return the folder into which `sam build` builds this resource, and its properties in the built template.

        Return None if the loaded template is itself the output of `sam build`.
        """
        project = self._project.resolve()
        if ".aws-sam" in project.parts:
            return None
        if not os.path.isdir(project / SAM_BUILD) and Path.cwd() in project.parents:  # it writes to the current folder
            project = Path.cwd()
        stacks, _, name = str(self._metadata.get(kinds.PATH, self._logical_id)).rpartition("/")
        folder = project / SAM_BUILD / stacks
        properties: dict[str, Any] = {}
        with suppress(TemplateError):
            resources = members(members(ProjectFiles(folder).data("template.yaml")).get("Resources"))
            properties = members(members(resources.get(name)).get("Properties"))
        location = properties.get(_CODE_MEMBERS[self._resource["Type"]])  # functions may share a folder
        return folder / (location if isinstance(location, str) else name), properties


def _existing(name: str, parts: list[tuple[Path, str]]) -> list[tuple[Path, str]]:
    """Return the parts of the layer `name` that exist. Raises TemplateError if none does."""
    found = [(path, target) for path, target in parts if os.path.exists(path)]
    if not found:
        raise TemplateError(f"{name} is to be in {parts[-1][0]}, which does not exist; build it")
    return found
