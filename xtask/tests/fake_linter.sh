#!/bin/sh
# Stands in for every linter in linters.rs: records its name, and rejects a file with "bad" in its name.
printf '%s ' "$(basename "$0")" >>"$CARGO_TARGET_DIR/calls"
for last; do :; done
case ${last##*/} in *bad*) exit 1 ;; esac
