trizone up --detach --single-process
sed -n '/^```yaml/,/^```$/p' "$ROOT"/docs/using/templates.md | grep -v '^```' >template.yaml
shown
