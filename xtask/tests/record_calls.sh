#!/bin/sh
# Stands in for cargo and the test bench in command_line.rs, and records the order of two calls.
case "$*" in
    test*--doc*)
        # A call that does not wait for this one gets the time to overtake it.
        sleep 1
        echo "the doc tests have ended"
        ;;
    doc*) echo "rustdoc starts" ;;
esac >>"$CARGO_TARGET_DIR/calls"
