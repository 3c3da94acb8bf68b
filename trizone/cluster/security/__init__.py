"""Certificates, the roles of processes, and the encryption of secrets."""
