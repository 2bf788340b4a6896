# shellcheck shell=bash
# The browser scripts of cluster-tests/clients/converse/. To be sourced after need.sh.

source scripts/lib/toolchains.sh

# need_browser FOLDER: installs Chromium, and copies the scripts into the folder, together with their npm packages.
need_browser() {
    need_program chromium chromium
    need_node
    mkdir -p "$1"
    cp cluster-tests/clients/common.mjs "$1/.."
    cp cluster-tests/clients/converse/*.{mjs,json} "$1"
    ! cmp --silent "$1/package-lock.json" "$1/installed" || return 0
    (cd "$1" && PUPPETEER_SKIP_DOWNLOAD=1 npm ci --ignore-scripts --no-audit --no-fund >/dev/null)
    cp "$1/package-lock.json" "$1/installed"
}
