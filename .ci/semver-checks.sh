#!/bin/sh
# Runs cargo-semver-checks with these arguments, and builds it into the target folder first if this machine lacks it.
# It must know the format of rustdoc's JSON, so a new compiler may need a new version.
set -eu
version=0.52.0
tools=${CARGO_TARGET_DIR:-$(dirname "$0")/../target}/semver-checks
PATH=$tools/bin:$PATH

is_installed() { [ "$(cargo-semver-checks --version 2>/dev/null)" = "cargo-semver-checks $version" ]; }

if ! is_installed; then
    mkdir -p "$tools"
    (
        # Cargo's own lock does not do: a second `cargo install` builds again, and finds its program moved away by the first.
        flock 9
        # It runs for seconds, so optimizing would not pay.
        is_installed || env -u RUSTC_WORKSPACE_WRAPPER CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false nice -n 19 \
            cargo install cargo-semver-checks --version "$version" --locked --debug --quiet --root "$tools" --target-dir "$tools/build"
    ) 9>"$tools/lock"
fi
exec cargo-semver-checks "$@"
