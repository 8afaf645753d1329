# The long runs. See "On GitHub" in CONTRIBUTING.md.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long-runs:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        command:
          # `interop containers` needs version 1 of the control groups, and `clients releases` needs Debian 12. GitHub's machines
          # have neither.
          - prove --shard 1/4 --skip interop::containers --skip clients::releases
          - prove --shard 2/4 --skip interop::containers --skip clients::releases
          - prove --shard 3/4 --skip interop::containers --skip clients::releases
          - prove --shard 4/4 --skip interop::containers --skip clients::releases
          - explore sim --minutes 60
          - explore twin --minutes 120
          - explore fuzz --minutes 60
          - explore configurations --minutes 20
          - explore unmended --minutes 100
          - explore kafka-tests::kraft-mode --minutes 80
          - explore kafka-tests::zookeeper-mode --minutes 240
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install
      - name: Install cargo-nextest
        if: startsWith(matrix.command, 'prove')
        run: cargo install --locked cargo-nextest --version 0.9.132
      - name: Install cargo-fuzz
        if: startsWith(matrix.command, 'explore fuzz')
        run: cargo install --locked cargo-fuzz
      - name: Install the system's packages
        run: |
          sudo apt-get update
          sudo DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
            debian-archive-keyring debootstrap krb5-admin-server krb5-kdc musl-tools nftables systemd-container
      # Old releases of the clients need Python 3.11. The last one named is the default.
      - uses: actions/setup-python@v5
        with:
          python-version: |
            3.11
            3.15
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@v4
        with:
          node-version: "26"
      # The machines get Java 8 and 11 from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        if: startsWith(matrix.command, 'prove')
      - name: Run it
        run: sudo --preserve-env env PATH="$PATH" JAVA_HOME="$JAVA_HOME_25_X64" cargo xtask ${{ matrix.command }}
      # A scenario that fails leaves its transcript and the servers' logs in a folder that only root may read.
      - name: Collect the logs
        if: ${{ !success() }}
        run: |
          sudo mkdir -p target/test-output
          sudo find /tmp -mindepth 2 -maxdepth 2 -user root -name '*.log' -exec cp --parents --no-preserve=mode --target-directory target/test-output {} +
      - name: Keep the logs
        if: ${{ !success() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            target/test-output
            fuzz/artifacts

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install cargo-deny
        run: python3 -m pip install --target "$RUNNER_TEMP/deny" --require-hashes --requirement .ci/requirements.txt
      - name: Look for advisories
        run: PATH="$PATH:$RUNNER_TEMP/deny/bin" cargo deny --locked check advisories
