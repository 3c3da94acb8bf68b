#!/bin/sh
# Stands in for `node` on the PATH, and adds the hook again if a script has replaced NODE_OPTIONS.
# node_hook.py fills in the words between the @ signs.
for trizone_preload in @PRELOADS@; do
  case "$NODE_OPTIONS" in
    *"$trizone_preload"*) ;;
    *) export NODE_OPTIONS="$NODE_OPTIONS $trizone_preload" ;;
  esac
done

# Leave the PATH, so that a version manager's own stand-in cannot come back here. children.cjs undoes that.
trizone_entry=:@SHIMS@:
PATH=":$PATH:"
while [ "${PATH#*"$trizone_entry"}" != "$PATH" ]; do
  PATH="${PATH%%"$trizone_entry"*}:${PATH#*"$trizone_entry"}"
done
PATH="${PATH#:}"
PATH="${PATH%:}"
exec node "$@"
