"""Backups, restores and exports of the past."""
