# shellcheck shell=bash
# The browser scripts of cluster-tests/clients/converse/. To be sourced after need.sh.

# need_browser FOLDER: installs Chromium, and copies the scripts into the folder, together with their npm packages.
need_browser() {
    need_program chromium chromium
    need_program npm nodejs npm
    mkdir -p "$1"
    cp cluster-tests/clients/common.mjs "$1/.."
    cp cluster-tests/clients/converse/*.{mjs,json} "$1"
    [ -e "$1/node_modules/puppeteer-core" ] ||
        (cd "$1" && PUPPETEER_SKIP_DOWNLOAD=1 npm ci --ignore-scripts --no-audit --no-fund >/dev/null)
}
