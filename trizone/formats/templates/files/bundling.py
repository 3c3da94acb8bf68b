"""Reads the build settings of SAM and of Serverless and its plugins, as options for esbuild.

They are needed to run a template's Node handlers locally.
"""

import re
from typing import Any, Final

from trizone.formats.templates.document import listed, members
from trizone.formats.templates.parameters import as_text

SERVICE: Final = "trizone:service"
"""The key in a Serverless function's Metadata for its `outputs`, `options` and `layers`. It is never deployed."""

_BUNDLERS: Final = re.compile("esbuild|webpack|bundle|typescript|rollup|parcel|swc")
_OUTPUTS: Final = (".esbuild/.build", ".serverless/build", ".build", ".webpack/service")
# The options that change what the code does. The others are about where and how the output is written.
_TEXTS: Final = ("format", "packages", "tsconfig")
_LISTS: Final = ("conditions", "external", "inject", "mainFields")
_MAPPINGS: Final = ("alias", "banner", "define", "footer", "loader")


def service_build(key: str, plugins: Any, custom: dict[str, Any], build: Any) -> dict[str, Any]:
    """Return how the function named `key` is built, from these sections of serverless.yml.

    `outputs` has the folders that a build may write. `options` has the bundler's settings, or None without a bundler.
    """
    bundle = members(custom.get("bundle"))  # the settings of the plugin serverless-bundle
    built_in = members(build).get("esbuild")  # the settings of the framework's own bundler
    aliases = {name: f"./{path}" for each in listed(bundle.get("aliases")) for name, path in members(each).items()}
    options = {"alias": aliases, "external": bundle.get("externals"), "tsconfig": bundle.get("tsConfig")}
    options |= members(custom.get("esbuild")) | members(built_in)
    is_bundled = built_in or build == "esbuild" or _BUNDLERS.search(str(plugins))
    work = options.get("outputWorkFolder", ".esbuild")
    output = options.get("outputBuildFolder", ".build")
    return {
        "outputs": list(dict.fromkeys((*_OUTPUTS, f"{work}/{output}", f".webpack/{key}"))),
        "options": options if is_bundled else None,
    }


def esbuild_options(settings: Any) -> dict[str, Any]:
    """Convert the build settings of SAM or Serverless to options for esbuild's API, without the empty ones.

    SAM capitalises the names, and writes a mapping as a list of NAME=VALUE strings.
    """
    given = {name[:1].lower() + name[1:]: value for name, value in members(settings).items()}
    options: dict[str, Any] = {name: given[name] for name in _TEXTS if isinstance(given.get(name), str)}
    for name in _LISTS:
        options[name] = [part.strip() for each in _texts(given.get(name)) for part in each.split(",")]
    for name in _MAPPINGS:
        assignments = [each.split("=", 1) for each in _texts(given.get(name)) if "=" in each]
        pairs = members(given.get(name)).items() or assignments
        options[name] = {key: as_text(value) for key, value in pairs if isinstance(value, str | int | float)}
    return {name: value for name, value in options.items() if value}


def _texts(node: Any) -> list[str]:
    return [each for each in listed(node) if isinstance(each, str)]
