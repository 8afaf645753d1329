# Builds the release files for a tag, and drafts a release with them. See "Releases" in CONTRIBUTING.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Rust and musl
        run: rustup toolchain install && sudo apt-get update && sudo apt-get install --yes musl-tools
      - name: Build the release files
        run: cargo xtask dist
      - name: Compare the program's version with the tag
        run: target/dist/image/usr/bin/zk2kraft --version | grep --fixed-strings "zk2kraft ${GITHUB_REF_NAME#v} ("
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.machine }}
          if-no-files-found: error
          path: |
            target/dist/zk2kraft*
            target/dist/SHA256SUMS

  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: built
      - name: Join the checksums of both architectures
        run: |
          mv built/*/zk2kraft* .
          cat built/*/SHA256SUMS >SHA256SUMS
          sha256sum --check SHA256SUMS
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." zk2kraft* SHA256SUMS
