"""What commands use on this machine: data directories, ports, certificates, arguments and the terminal."""
