"""Reads the local files that a CloudFormation template refers to: its nested stacks and each `AWS::Include`.

`nesting.flattened` then joins the nested stacks into their parent.
"""

import json
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from trizone.formats.templates import kinds
from trizone.formats.templates.document import (
    MAX_BYTES,
    MAX_DEPTH,
    LinedDict,
    LinedList,
    TemplateDocument,
    decoded,
    members,
    parse,
    place_of,
)
from trizone.formats.templates.errors import TemplateError, TemplateLimitError, TemplatePath, WorkAllowance
from trizone.formats.templates.files.reading import ProjectFiles, read_bytes
from trizone.formats.templates.nesting import NestedFile, UnreadError, flattened

MAX_NESTED_BYTES: Final = 64 * MAX_BYTES


def with_nested_stacks(
    document: TemplateDocument, files: ProjectFiles, parameters: Mapping[str, str]
) -> tuple[TemplateDocument, Mapping[str, str]]:
    """Return the template with its local nested stacks, and the parameters that are left. Raises TemplateError.

    A parameter that chooses a nested stack's file is used up.
    """
    resources = members(members(document.data).get("Resources"))
    if not any(members(each).get("Type") in kinds.NESTED_STACKS for each in resources.values()):
        return document, parameters
    return flattened(document, os.path.basename(document.file), _NestedFiles(files).read, parameters)


def with_includes(document: TemplateDocument, files: ProjectFiles) -> TemplateDocument:
    """Return the template with the local files that it includes. Raises TemplateError."""
    try:
        data = _included(document.data, (), files, WorkAllowance())
    except TemplateError as error:
        raise document.locate(error) from None
    return replace(document, data=data, warnings=(*document.warnings, *files.warnings))


class _NestedFiles:
    """A cache of the nested stacks' templates, with a limit on their total size."""

    def __init__(self, files: ProjectFiles) -> None:
        self._files = files
        self._documents: dict[str, TemplateDocument] = {}
        self._bytes = 0

    def _count(self, size: int) -> None:
        self._bytes += size
        if self._bytes > MAX_NESTED_BYTES:
            raise TemplateLimitError(f"The nested templates have more than {MAX_NESTED_BYTES:,} bytes in all.")

    def read(self, parent: str, resource: dict[str, Any], chosen: str | None) -> NestedFile:
        """Read the template of the nested stack `resource`, which the file `parent` defines.

        A file that the user has `chosen` wins. Raises UnreadError unless the file is a template within the project.
        """
        written = chosen or os.path.join(os.path.dirname(parent), self._location(resource))
        name = Path(os.path.relpath(self._files.folder / written, self._files.folder)).as_posix()
        if name not in self._documents:
            if not name.lower().endswith(kinds.DATA_SUFFIXES):
                raise UnreadError(f"{name} is not YAML or JSON.")
            try:
                path = self._files.find(name)
            except TemplateError as error:
                raise UnreadError(f"{error.reason}.") from None
            if path is None:
                raise UnreadError(f"There is no file {name}.")
            body = read_bytes(path)
            text = decoded(body, str(path))
            document = parse(text, str(path))
            self._count(len(body))
            if not members(members(document.data).get("Resources")):
                raise UnreadError(f"{name} is not a template with Resources.")
            if "AWS::Include" in text:
                document = with_includes(document, self._files.beside(path))
            self._documents[name] = document
        self._count(len(str(self._documents[name].data)))  # each use counts, with its aliases expanded
        return NestedFile(name, self._documents[name])

    def _location(self, resource: dict[str, Any]) -> str:
        """Return the template's path from its parent's folder."""
        properties = members(resource.get("Properties"))
        location = properties.get("TemplateURL") or properties.get("Location")
        asset = members(resource.get("Metadata")).get("aws:asset:path")
        if isinstance(asset, str):
            return asset
        location = members(location).get("Fn::Sub", location)
        if isinstance(location, str):
            plain = location.removeprefix("file://")
            if not re.search(r"://|\$\{|\0", plain):  # no URL, substitution or NUL
                return plain.replace("\\", "/")
        match members(location).get("Fn::Join"):
            case ["/", [*_, {"Ref": "S3DeploymentRootKey"}, "stacks", str(name)]]:  # Amplify Gen 1
                return f"stacks/{name}"
        key = re.search(r"([0-9a-f]{64})\.json", str(location))  # CDK names an asset after its hash
        if key and key[1] in self._assets:
            return self._assets[key[1]]
        raise UnreadError("Its template is not a local file.")

    @cached_property
    def _assets(self) -> dict[str, str]:
        """The paths of CDK's assets by their hashes, for an assembly that was made without metadata."""
        found = {}
        for path in sorted(self._files.folder.glob("*.assets.json")):
            with suppress(TemplateError):
                for key, asset in members(members(self._files.data(path.name)).get("files")).items():
                    found[key] = str(members(members(asset).get("source")).get("path"))
        return found


def _included(node: Any, path: TemplatePath, files: ProjectFiles, work: WorkAllowance) -> Any:
    """Return a copy with local files in the place of `AWS::Include`, except in resources that are skipped anyway."""
    work.spend(path, characters=len(node) if isinstance(node, str) else 0)
    if len(path) > MAX_DEPTH:
        raise TemplateLimitError("The included files nest too deeply.", path[:6])
    if isinstance(node, list):
        items = LinedList()
        for at, each in enumerate(node):
            items.add(_included(each, (*path, at), files, work), place_of(node, at))
        return items
    is_resource = len(path) == 2 and path[0] == "Resources"
    if not isinstance(node, dict) or (is_resource and not _matters(node)):
        return node
    result = LinedDict(node)
    transform = members(node.get("Fn::Transform"))
    location = members(transform.get("Parameters")).get("Location")
    for key, each in node.items():
        result[key] = _included(each, (*path, key), files, work)
    if transform.get("Name") == "AWS::Include" and isinstance(location, str) and files.find(location):
        content = files.data(location)  # as in AWS, it cannot include another
        work.spend(path, steps=0, characters=len(json.dumps(content)))
        del result["Fn::Transform"]
        # A list or scalar replaces the node, if that has no other keys. A mapping is merged into it.
        if not isinstance(content, dict) and content is not None and not result:
            return content
        if not isinstance(content, dict) or content.keys() & result.keys():
            reason = f"{location} must be a mapping, without the keys that are next to Fn::Transform."
            raise TemplateError(reason, (*path, "Fn::Transform"))
        for key, each in content.items():
            result.put(key, each, place_of(content, key))
    return result


def _matters(resource: dict[str, Any]) -> bool:
    """Return whether a resource may affect a table or trigger. One without a type may be a table."""
    return any(word in str(resource.get("Type", "Table")) for word in ("Table", "Scaling", "Function", "Mapping"))
