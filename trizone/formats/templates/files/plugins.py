"""Handles the plugins of a Serverless Framework service, without running any.

It reads the variables of serverless-dotenv-plugin, and the seeds (files of initial items) of serverless-dynamodb.
Other plugins that may affect tables or triggers get a warning, and tables that they would make stop a deployment.

Settings are read through the `${...}` variables of serverless.yml. `variables.attempt` resolves one value, and
`variables.deep` all that is nested in it too. For a variable without a value, both give {UNRESOLVED: [name, reason]}.
"""

from collections.abc import Iterator
from typing import Any, Final

from trizone.formats.rows import SeedFile
from trizone.formats.templates.document import listed, members
from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.dotenv import MAX_FILES, load_file
from trizone.formats.templates.files.reading import LoadOptions, ProjectFiles
from trizone.formats.templates.files.variables import ServerlessVariables, is_unresolved
from trizone.formats.templates.intrinsics import UNRESOLVED

_SEEDING: Final = ("serverless-dynamodb", "dynamodb")
"""The sections in `custom` of serverless-dynamodb, and of its predecessor serverless-dynamodb-local."""
_IN_RESOURCES: Final = "write its result into `resources`"
_EFFECTS: Final = {
    "dotenv": "set `useDotenv: true`, or export its variables",
    "dynamodb-seed": "load its items with `trizone table import`",
    "dynamodb-fixtures": "load its items with `trizone table import`",
    "ifelse": _IN_RESOURCES,
    "dynamo": _IN_RESOURCES,  # such as auto scaling, global tables, time to live, recovery and streams
}
"""The remedy for a plugin that may change a table or trigger, by a part of its name."""
_EMULATORS: Final = ("offline", "local", "client")
"""Parts of the names of plugins for local development, which Trizone replaces."""
_MAX_ENTRIES: Final = 100
"""How many plugins, constructs and additional stacks are examined."""
_DOTENV_PLUGIN: Final = "serverless-dotenv-plugin"


def _plugin_names(variables: ServerlessVariables) -> list[str]:
    plugins = variables.deep("${self:plugins, null}")
    names = listed(members(plugins).get("modules", plugins))
    return [str(name) for name in names[:_MAX_ENTRIES]]


def dotenv_variables(variables: ServerlessVariables, files: ProjectFiles, options: LoadOptions) -> dict[str, str]:
    """Return the variables that serverless-dotenv-plugin gives to every function. Raises TemplateError."""
    if _DOTENV_PLUGIN not in _plugin_names(variables):
        return {}
    settings = members(variables.deep("${self:custom.dotenv, null}"))
    environment = dict(variables.environment)
    stage = environment.get("NODE_ENV") or options.parameters.get("env") or options.stage or "development"
    usual = [f".env.{stage}.local", f".env.{stage}", ".env.local", ".env"]
    if stage == "test":
        usual.remove(".env.local")
    names = listed(settings.get("path")) or [f"{settings.get('basePath') or ''}{each}" for each in usual]
    found: dict[str, str] = {}
    for file_name in names[:MAX_FILES]:
        if path := files.find(str(file_name)):
            found |= load_file(path, environment, expands=settings.get("variableExpansion") is not False)
    included = settings.get("include")
    if isinstance(included, list):
        return {name: value for name, value in found.items() if name in included}
    return {name: value for name, value in found.items() if name not in listed(settings.get("exclude"))}


def plugin_warnings(variables: ServerlessVariables, *, reads_dotenv: bool) -> Iterator[str]:
    """Yield a sentence for each plugin whose effect on tables or triggers is missing."""
    for name in _plugin_names(variables):
        remedy = next((advice for part, advice in _EFFECTS.items() if part in name), "")
        is_replaced = name == "serverless-dynamodb" or any(part in name for part in _EMULATORS)
        is_replaced |= reads_dotenv and name == _DOTENV_PLUGIN
        if remedy and not is_replaced and not name.startswith("{"):  # a mapping, such as an unresolved variable
            yield f"The plugin {name[:100]} is not run, and may change tables or triggers; {remedy}."


def lacking_tables(variables: ServerlessVariables, options: LoadOptions) -> Iterator[str]:
    """Yield a sentence for each part from which a plugin makes tables, unless an empty parameter leaves it out."""
    for name, problem in _tables_of_plugins(variables):
        if options.parameters.get(name) == "":
            variables.used.add(name)
        else:
            yield f"{problem}, or give the parameter {name[:100]} an empty value to do without it."


def _tables_of_plugins(variables: ServerlessVariables) -> Iterator[tuple[str, str]]:
    """Yield the name of each construct or additional stack with tables, and the problem with its remedy."""
    for name, construct in _entries(variables, "constructs"):
        if "dynamodb" in str(members(construct).get("type")):
            yield name, f"The construct {name[:100]} is a table that its plugin makes; write it into `resources`"
    if any("additional-stacks" in name for name in _plugin_names(variables)):
        for name, stack in _entries(variables, "custom.additionalStacks"):
            resources = members(stack).get("Resources", stack)
            if is_unresolved(resources) or "DynamoDB::" in str(resources):
                yield name, f"The additional stack {name[:100]} may have tables; deploy it as a template of its own"


def _entries(variables: ServerlessVariables, section: str) -> list[tuple[str, Any]]:
    """Return the resolved members of a section, if it is there and known."""
    found = variables.deep(f"${{self:{section}, null}}")
    return [] if is_unresolved(found) else list(members(found).items())[:_MAX_ENTRIES]


def seed_section(variables: ServerlessVariables) -> dict[str, Any]:
    """Return the settings of the plugin that has seeds, or an empty mapping. Their members are not resolved yet."""
    sections = (members(variables.attempt(f"${{self:custom.{name}}}")) for name in _SEEDING)
    return next((each for each in sections if each.get("seed")), {})


def seed_files(variables: ServerlessVariables, files: ProjectFiles) -> Iterator[SeedFile]:
    """Yield the files of the chosen categories. Raises TemplateError."""
    section = seed_section(variables)
    categories = members(_known(variables.attempt(section.get("seed"))))
    chosen = variables.attempt("${opt:seed, null}")
    if not chosen:
        start = members(variables.attempt(section.get("start")))
        chosen = _known(variables.attempt(start.get("seed")))
    # The setting is either a list of categories with commas, or a mere switch, which selects them all.
    is_choice = isinstance(chosen, str) and chosen not in ("true", "false")
    wanted = [each.strip() for each in chosen.split(",")] if is_choice else list(categories)
    # Only the older plugin converts Buffers. Its successor also accepts that one's section.
    plugins = _plugin_names(variables)
    converts_buffers = "serverless-dynamodb-local" in plugins and "serverless-dynamodb" not in plugins
    for category in wanted:
        if category not in categories:
            raise TemplateError(f"There is no seed category {category}; choose among {', '.join(categories)}.")
        settings = members(_known(variables.deep(categories[category])))
        sources = _known(settings.get("sources"))
        incomplete = f"The seed category {category} needs `sources`, each with the name of a `table`."
        if not sources:
            raise TemplateError(incomplete)
        for source in sources:
            table = _known(members(_known(source)).get("table"))
            if not isinstance(table, str):
                raise TemplateError(incomplete)
            if "source" in source or not {"sources", "rawsources"} & source.keys():
                raise TemplateError(f"A seed of the table {table} must list its files in `sources` or `rawsources`.")
            plain = listed(source.get("sources"))
            for name in (*plain, *listed(source.get("rawsources"))):
                path = files.find(str(_known(name)).lstrip("/"))
                if path is None:
                    raise TemplateError(f"The seed file {name} of the table {table} does not exist.")
                yield SeedFile(table, path, converts_buffers and name in plain)


def _known(value: Any) -> Any:
    """Return a seed setting unchanged. Raises TemplateError if it is an unresolved variable."""
    if is_unresolved(value):
        raise TemplateError(f"The seeds cannot be read. {value[UNRESOLVED][1]}.")
    return value
