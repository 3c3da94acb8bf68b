"""Manages what commands use on this machine: data directories, ports, certificates, files and child processes."""
