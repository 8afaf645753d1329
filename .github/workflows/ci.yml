# The checks for each change. See "On GitHub" in CONTRIBUTING.md.
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      # The stage `rollout` boots containers with Debian, which needs its keys, and root.
      - name: Install Debian's keys
        run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - name: Run the checks
        run: sudo --preserve-env env PATH="$PATH" JAVA_HOME="$JAVA_HOME_25_X64" .ci/run --all
      - name: Keep the logs
        if: ${{ !success() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: target/test-output
