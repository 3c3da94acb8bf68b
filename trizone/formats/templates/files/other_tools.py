"""Recognises the projects of tools that deploy by themselves, and says how to point those tools at Trizone."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import read_bytes

SST_CONFIGS: Final = ("sst.config.ts", "sst.config.mts", "sst.config.js", "sst.config.mjs", "sst.config.cjs")

_TERRAFORM_SUFFIXES: Final = (".tf", ".tf.json", ".tofu", ".tofu.json", ".tfvars", ".tfstate", ".hcl")
_PULUMI_FILES: Final = ("Pulumi.yaml", "Pulumi.yml", "Pulumi.json")
_SST_OUTPUT: Final = ".sst/dist"
_TERRAFORM: Final = (
    'This is a Terraform or OpenTofu project; point that tool at Trizone instead. In its provider "aws", set '
    'endpoints {{ dynamodb = "{endpoint}" }}, any access_key and secret_key, and skip_credentials_validation, '
    "skip_metadata_api_check and skip_requesting_account_id to true. Then apply the tables with -target, in a state "
    "of their own. `trizone manual getting-started` has a block for all served APIs."
)
_PULUMI: Final = (
    "This is a Pulumi project; point Pulumi at Trizone instead. In a stack of its own, run `pulumi config set --path "
    "'aws:endpoints[0].dynamodb' {endpoint}`. Also set any aws:accessKey and aws:secretKey, and "
    "aws:skipCredentialsValidation, aws:skipMetadataApiCheck and aws:skipRequestingAccountId to true. Then deploy the "
    "tables with `pulumi up --target`."
)
_SST: Final = (
    "This is a project of SST 3 or later, which writes no template; point SST at Trizone instead. For a stage of its "
    'own, let app() return providers: {{ aws: {{ endpoints: [{{ dynamodb: "{endpoint}" }}] }} }}. SST still uses your '
    "AWS account for itself and for all other resources."
)


def check_tool(path: Path, endpoint: str) -> None:
    """Raise TemplateError with advice if the file or folder is of Terraform, Pulumi or SST 3."""
    if not os.path.exists(path):
        return
    names = _names_in(path) if os.path.isdir(path) else [path.name]
    if any(name.endswith(_TERRAFORM_SUFFIXES) or name == "cdktf.json" for name in names):
        advice = _TERRAFORM
    elif any(name in _PULUMI_FILES or (name.startswith("Pulumi.") and name.endswith(".yaml")) for name in names):
        advice = _PULUMI
    elif path.name in SST_CONFIGS and b"$config" in read_bytes(path):  # SST 2 has the same file, without `$config`
        advice = _SST
    else:
        return
    raise TemplateError(advice.format(endpoint=endpoint), file=str(path))


def sst_output(config: Path) -> Path:
    """Return the folder of templates that SST 2 builds next to its configuration file. Raises TemplateError."""
    if not os.path.isdir(output := config.parent / _SST_OUTPUT):
        raise TemplateError(f"This SST 2 project has no {_SST_OUTPUT} yet; run `npx sst build`.", file=str(config))
    return output


def _names_in(folder: Path) -> list[str]:
    with suppress(OSError):
        return os.listdir(folder)
    return []
