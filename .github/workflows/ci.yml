name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The tests install the packages of Debian 12, and need a newer Node than it has.
    # As root, they make namespaces and start a system.
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The tests take the examples of each release from its commit.
          fetch-depth: 0
      # The checkout belongs to another user than root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # For what Debian 12 lacks: the Python of .python-version, Java 25, MongoDB and the S3 servers.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run
