start
shown
python -c "$(sed -n '/^```python/,/^```$/p' "$ROOT"/README.md | grep -v '^```')"
soon_shown
