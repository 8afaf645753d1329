#!/bin/sh
# Stands in for cargo, the test bench and test programs in command_line.rs, and records some of their calls in order.
record() { echo "$1" >>"$CARGO_TARGET_DIR/calls"; }

announce_program() {
    [ -n "$HAS_PROGRAMS" ] || return 0
    printf '{"reason":"compiler-artifact","profile":{"test":true},"target":{"kind":["lib"]},'
    mkdir -p "$CARGO_TARGET_DIR/$1"
    printf '"manifest_path":"%s","executable":"%s"}\n' "$CARGO_TARGET_DIR/$1/Cargo.toml" "$CARGO_TARGET_DIR/debug/$1"
}

case "$*" in
    test*--doc*)
        # A call that does not wait for this one gets the time to overtake it.
        sleep 1
        record "the doc tests have ended"
        ;;
    doc*) record "rustdoc starts" ;;
    test*--workspace*) announce_program product && announce_program bench ;;
    test*) announce_program product ;;
    --test-threads*)
        record "$(basename "$0") has run"
        printf '%s\n' "running 1 test" "test one ... FAILED"
        ;;
esac
