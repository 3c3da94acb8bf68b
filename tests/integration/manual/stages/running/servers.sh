. "$ROOT/tests/integration/manual/servers.sh"
write_servers_file
shown

install_servers
boot a1 b1 c1
log_in a1
soon_shown
halt KILL a1 b1 c1

command cd "$PROJECT"
sed -i 's/"a1.example.com"/&, "a2.example.com"/' servers.toml
shown
