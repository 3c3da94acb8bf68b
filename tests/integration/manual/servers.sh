# Functions for the stages whose pages need the servers of docs/running/servers.md.
# A server is a loopback address with a name, and a folder in place of its root. The shell stands in for systemd.
PROJECT=$PWD
for name in a1 b1 c1 a1.staging b1.staging c1.staging; do
    number=$((${number:-0} + 1))
    echo "127.0.1.$number $name.example.com"
done >"$EXAMPLES/hosts"
mount --bind "$EXAMPLES/hosts" /etc/hosts

# write_servers_file: write the page's servers.toml.
write_servers_file() { sed -n '/^   region = /,/^   keep = /s/^   //p' "$ROOT"/docs/running/servers.md >servers.toml; }

# install_servers: give each server of the generated folder its files, with paths and addresses of its own.
install_servers() {
    mkdir archive
    for host in a1 b1 c1; do
        cp -a "servers/hosts/$host.example.com" "$host"
        sed -i -E "s#\"/(etc|var)/#\"$PROJECT/$host/\1/#; s#/mnt/#$PROJECT/#; s#0\.0\.0\.0#$host.example.com#" \
            "$host"/etc/trizone/*.toml
        echo "log_segment_bytes = 1048576" >>"$host/etc/trizone/storagenode.toml"
        echo "timer_scale = 3" >>"$host/etc/trizone/cluster.toml" # nine processes share this machine
    done
}

# boot HOST...: start the servers' processes.
boot() {
    for host in "$@"; do
        for unit in autoadmin storagenode router; do
            etc=$PROJECT/$host/etc/trizone
            "$PYTHON" -m trizone $unit --config "$etc/cluster.toml" --config "$etc/$unit.toml" \
                >>"$PROJECT/$host.log" 2>&1 &
            echo $! >>"$PROJECT/$host.pids"
        done
    done
}

# halt SIGNAL HOST...: end the servers' processes.
halt() {
    signal=$1
    shift
    pids=$(for host in "$@"; do cat "$PROJECT/$host.pids" && rm "$PROJECT/$host.pids"; done)
    kill "-$signal" $pids
    wait $pids 2>/dev/null || true
}

# on HOST ARGUMENT...: run a command with the settings of that server's router.
on() {
    etc=$PROJECT/$1/etc/trizone
    shift
    trizone "$@" --config "$etc/cluster.toml" --config "$etc/router.toml"
}

# log_in HOST: go to that server's /etc/trizone, and let `cd` take its folder for the root.
log_in() {
    server=$PROJECT/$1
    cd /etc/trizone
}
cd() { command cd "$server$1"; }
