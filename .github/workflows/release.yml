# Publishes a release when its tag is pushed: see docs/releasing.md.
# Only the last job may write, and it compiles nothing. The actions are named by their commits, which cannot be moved.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  STENTOR_TAG: ${{ github.ref_name }}

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    # A program needs the glibc and libstdc++ of the system that built it, and the packages must run on Debian 12.
    # npm fetches the chat.
    container: node:26-bookworm
    steps:
      # Versions before 6.0.2 lose the tag's annotation.
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # The checkout belongs to another user than root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/release packages
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: packages-${{ matrix.runner }}
          path: target/${{ github.ref_name }}/stentor*
          if-no-files-found: error

  image:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: scripts/release image
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: image-${{ matrix.runner }}
          path: target/${{ github.ref_name }}/stentor*
          if-no-files-found: error

  publish:
    needs: [packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          path: target/${{ github.ref_name }}
          merge-multiple: true
      # This also writes SHA256SUMS, for the files of all jobs.
      - run: scripts/release chart
      - run: scripts/publish ghcr.io
        env:
          GH_TOKEN: ${{ github.token }}
