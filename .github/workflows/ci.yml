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
      image: node:22-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The tests take the examples of each release from its commit.
          fetch-depth: 0
      # The checkout belongs to another user than root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # For MongoDB and the S3 server, which Debian lacks.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run
