#!/bin/sh
# Stands in for rustdoc. Writes the JSON of a crate into INTERFACE_FOLDER if INTERFACE_CRATES has its name, and otherwise
# does nothing. From cargo's arguments it keeps only those that describe the crate and its dependencies.
set -eu
name=
previous=
case " $* " in
*" --crate-name "*) ;;
*) exec rustdoc "$@" ;;
esac

for argument; do
    shift
    case $previous in
    --crate-name) name=$argument ;;
    --cfg | --extern | -L) set -- "$@" "$previous" "$argument" ;;
    *) case $argument in --edition=* | *.rs) set -- "$@" "$argument" ;; esac ;;
    esac
    previous=$argument
done

case " $INTERFACE_CRATES " in
*" $name "*) ;;
*) exit 0 ;;
esac
# The JSON is unstable. Only rustdoc may see the variable, because build scripts that see it would be run again.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" --crate-name "$name" --crate-type lib --cap-lints allow -Z unstable-options \
    --output-format json --document-private-items --document-hidden-items --out-dir "$INTERFACE_FOLDER"
