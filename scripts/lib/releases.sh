# shellcheck shell=bash
# The programs of earlier releases. To be sourced after need.sh.

# The commit of the release from which the trials upgrade.
# shellcheck disable=SC2034 # The trials read it.
readonly PREVIOUS=0080e565e725d8f0191f38f2a4da8ff1965ef91e

# program_of_release COMMIT: prints the path of that commit's server. It is compiled from the history, once.
program_of_release() {
    local target program sources
    target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
    program=$target/stentor-${1:0:7} sources=$target/previous-sources
    if [ ! -x "$program" ]; then
        {
            # shellcheck disable=SC2119 # No components are needed.
            need_rust
            say "compiling the release ${1:0:7}"
            rm -rf "$sources"
            mkdir -p "$sources"
            git archive "$1" | tar -x -C "$sources"
            (cd "$sources" && CARGO_TARGET_DIR=target cargo build --locked --profile ci --bin stentor)
        } >&2
        mv "$sources/target/ci/stentor" "$program" || return
        rm -rf "$sources"
    fi
    echo "$program"
}
