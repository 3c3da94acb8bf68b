#!/bin/sh
# The SAM command line interface deploys a template of tables. Argument: the endpoint.
set -eu
export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_DEFAULT_REGION=us-east-1 AWS_ENDPOINT_URL="$1"
export AWS_EC2_METADATA_DISABLED=true SAM_CLI_TELEMETRY=0 SAM_CLI_POLL_DELAY=0.1 __SAM_CLI_APP_DIR="$PWD/settings"
stack="sam-$$-$(date +%s)"
deploy() {
    sam deploy --stack-name "$stack" --no-confirm-changeset --no-fail-on-empty-changeset --parameter-overrides "$@" 2>&1
}
cat >template.yaml <<'END'
Transform: AWS::Serverless-2016-10-31
Parameters:
  Team: {Type: String}
Resources:
  Orders:
    Type: AWS::Serverless::SimpleTable
    Properties:
      Tags: {team: !Ref Team}
Outputs:
  Name: {Value: !Ref Orders}
END
expect() {
    said=$(deploy "Team=$1") || true
    case "$said" in *"$2"*) ;; *) echo "$said" >&2 && exit 1 ;; esac
}
expect shop "Successfully created/updated stack"
expect store UPDATE_COMPLETE
expect store "No changes to deploy"
