"""Finds a stack's template in a cloud assembly, the `cdk.out` folder that `cdk synth` writes."""

from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

from trizone.formats.templates import kinds
from trizone.formats.templates.document import members
from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import ProjectFiles, read_bytes

MANIFEST: Final = "manifest.json"
MAX_ASSEMBLIES: Final = 100


class AssemblyStack(NamedTuple):
    """A stack in a cloud assembly. `other_names` are its display name and its artifact's id."""

    name: str
    other_names: tuple[str, ...]
    template: Path
    region: str | None


def choose_stack(folder: Path, wanted: str | None) -> AssemblyStack:
    """Return the stack called `wanted`, or else the only stack, or the only one with tables. Raises TemplateError."""
    stacks = list(_stacks(ProjectFiles(folder)))
    if wanted:
        chosen = [each for each in stacks if wanted in each.other_names]
        chosen = chosen or [each for each in stacks if wanted == each.name]
    else:
        chosen = stacks if len(stacks) == 1 else _having(stacks, "AWS::DynamoDB::")
        chosen = chosen or _having(stacks, *kinds.AMPLIFY_TABLES, *kinds.NESTED_STACKS)
    if len(chosen) == 1:
        return chosen[0]
    if not stacks:
        raise TemplateError("The assembly has no stack; run cdk synth.", file=str(folder))
    problem = f"has no stack {wanted}" if wanted and not chosen else "has several stacks"
    names = ", ".join(each.other_names[0] for each in chosen or stacks)
    raise TemplateError(f"The assembly {problem}; choose one of {names} with --cdk-stack.", file=str(folder))


def _having(stacks: list[AssemblyStack], *types: str) -> list[AssemblyStack]:
    """Return the stacks whose templates mention any of these resource types."""
    found = []
    for stack in stacks:
        body = read_bytes(stack.template)
        if any(kind.encode() in body for kind in types):
            found.append(stack)
    return found


def _stacks(files: ProjectFiles) -> Iterator[AssemblyStack]:
    """Yield the stacks of the assembly, and of the assemblies nested in it."""
    folders = [PurePosixPath()]
    for folder in folders:  # the loop appends each nested assembly (a CDK stage), and then visits it too
        manifest = str(folder / MANIFEST)
        for key, artifact in members(members(files.data(manifest)).get("artifacts")).items():
            kind = members(artifact).get("type")
            properties = members(members(artifact).get("properties"))
            if kind == "cdk:cloud-assembly" and len(folders) < MAX_ASSEMBLIES:
                folders.append(folder / str(properties.get("directoryName")))
            elif kind == "aws:cloudformation:stack":
                name = str(folder / str(properties.get("templateFile")))
                if (template := files.find(name)) is None:
                    raise TemplateError(
                        f"The template {name} is missing; run cdk synth.", file=str(files.folder / manifest)
                    )
                region = str(artifact.get("environment", "")).rpartition("/")[2]  # from aws://ACCOUNT/REGION
                names = (str(artifact.get("displayName", key)), key)
                yield AssemblyStack(
                    str(properties.get("stackName", key)),
                    names,
                    template,
                    region if region not in ("", "unknown-region") else None,
                )
