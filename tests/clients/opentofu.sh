#!/bin/sh
# Applies the configuration in the current folder, changes it and destroys it. After each apply, the plan must be empty.
set -eu
installed=$1
export PATH="$installed/bin:$PATH" HOME="$PWD" TF_INPUT=0 TF_CLI_ARGS=-no-color
export AWS_EC2_METADATA_DISABLED=true CHECKPOINT_DISABLE=1

tofu init -plugin-dir="$installed/plugins"
tofu apply -auto-approve
tofu plan -detailed-exitcode # exits with 2 if anything would change
tofu output -json >outputs.json
export TF_VAR_changed=true
tofu apply -auto-approve
tofu plan -detailed-exitcode
tofu destroy -auto-approve
test -z "$(tofu state list)"
