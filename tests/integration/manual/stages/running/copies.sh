. "$ROOT/tests/integration/manual/servers.sh"
write_servers_file
trizone cluster generate servers.toml
install_servers
boot a1 b1 c1
on a1 status --check --wait 120
keys=$(python -c 'import sys, tomllib; print(*tomllib.load(sys.stdin.buffer)["users"]["admin"]["keys"].popitem())' \
    <servers/secrets/admin.toml)
export AWS_CA_BUNDLE="$PROJECT/servers/certs/ca.pem" AWS_ACCESS_KEY_ID="${keys% *}" AWS_SECRET_ACCESS_KEY="${keys#* }"
trizone sql -e '\create orders PK SK' --endpoint https://a1.example.com:8000
halt TERM a1 b1 c1

for host in a1 b1 c1; do
    cp -a "$PROJECT/$host" "$PROJECT/$host.staging"
    log_in $host.staging
    sed -i "s#$PROJECT/$host/#$PROJECT/$host.staging/#" *.toml
    eval "$(grep '^   sed -i' "$ROOT"/docs/running/copies.md)"
done
log_in a1.staging
shown '"[0-9a-f]{8}"'
for host in b1 c1; do cp cluster.toml "$PROJECT/$host.staging/etc/trizone"; done

boot a1.staging b1.staging c1.staging
on a1.staging status --check --wait 120
soon_shown '[0-9a-f]{8}'
