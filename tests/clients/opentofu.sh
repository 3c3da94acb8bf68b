#!/bin/sh
# OpenTofu manages tables with point-in-time recovery, auto scaling and triggers: apply, plan without changes, destroy.
set -eu
installed=$PWD/conda
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$(dirname "$0")/opentofu.tf" "$work"
cd "$work"
export PATH="$installed/bin:$PATH" TF_VAR_endpoint="$1" TF_INPUT=0 TF_CLI_ARGS=-no-color AWS_EC2_METADATA_DISABLED=true

tofu init -plugin-dir="$installed/plugins"
tofu apply -auto-approve
tofu plan -detailed-exitcode # exits with 2 if anything would change
test "$(tofu output -raw recovery)" = true
export TF_VAR_changed=true
tofu apply -auto-approve
tofu plan -detailed-exitcode
tofu destroy -auto-approve
test -z "$(tofu state list)"
