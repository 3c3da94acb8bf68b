# The functions of a stage: a script that prepares what a page assumes, and runs the page's examples in their order.
# test_outputs.py has written example N to $EXAMPLES/N.sh, and the output that the page shows to $EXAMPLES/N.text.
export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_REGION=us-east-1 AWS_DEFAULT_REGION=us-east-1
export AWS_EC2_METADATA_DISABLED=true
example=0

python() { "$PYTHON" "$@"; }

# start [OPTION...]: start a cluster with small logs, as the reader's first terminal does.
start() { trizone up --detach --set log_segment_bytes=1048576 "$@" >/dev/null; }

# create_orders: create the table of the README's example, with its one item.
create_orders() {
    trizone sql -e '\create orders PK SK' -e "INSERT INTO orders VALUE {'PK': 'USER#1', 'SK': 'PROFILE', 'name': 'Ada'}"
}

# shown [PATTERN]: run the next example, and compare its output. What the pattern matches may differ.
# Its exit code does not count, since a page may show an error.
shown() {
    example=$((example + 1))
    _matches "${1:-}"
}

# soon_shown [PATTERN]: the same for an example that only reads. It is repeated until it matches, for up to a minute.
soon_shown() {
    example=$((example + 1))
    deadline=$(($(date +%s) + 60))
    until _matches "${1:-}" 2>"$EXAMPLES/difference"; do
        if [ "$(date +%s)" -gt "$deadline" ]; then
            cat "$EXAMPLES/difference" >&2
            return 1
        fi
    done
}

_matches() {
    set +e # dash ends at a failure in a sourced file, even before `|| true`
    . "$EXAMPLES/$example.sh" >"$EXAMPLES/output" 2>&1
    set -e
    VARYING=$1 "$PYTHON" -I -S "$COMPARE" "$EXAMPLES/$example.text" "$EXAMPLES/output"
}
