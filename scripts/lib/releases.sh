# shellcheck shell=bash
# The programs of earlier releases. To be sourced after need.sh.

# The commit of the release from which the trials upgrade, and with which cluster-tests/releases compares.
# shellcheck disable=SC2034 # The trials read it.
readonly PREVIOUS=b306cb0c84edc3ec822c1924f044d5e99ed4db57

# program_of_release COMMIT: prints the path of that commit's server. It is compiled from the history, once.
program_of_release() {
    local target program
    target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
    program=$target/stentor-${1:0:7}
    if [ ! -x "$program" ]; then
        compile_release "$1" "$target/previous-sources" "$program" >&2 ||
            give_up "the release ${1:0:7} cannot be compiled with Rust $(rust_wanted)"
    fi
    echo "$program"
}

# compile_release COMMIT FOLDER PROGRAM: compiles the server in FOLDER, and moves it to PROGRAM. Each step is checked,
# because `set -e` does not hold in a condition or a command substitution.
compile_release() {
    # shellcheck disable=SC2119 # No components are needed.
    need_rust
    say "compiling the release ${1:0:7}"
    rm -rf "$2" || return
    mkdir -p "$2" || return
    git archive "$1" | tar -x -C "$2" || return
    # The release's own file selects the Rust of its time, which this machine may lack.
    cp rust-toolchain.toml "$2" || return
    (cd "$2" && CARGO_TARGET_DIR=target cargo build --locked --profile ci --bin stentor) || return
    mv "$2/target/ci/stentor" "$3" || return
    rm -rf "$2"
}
