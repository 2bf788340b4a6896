# What the scripts need on a machine, brought there if it is missing. To be sourced at the root of the repository.
# Everything here is quiet when nothing is missing.

# Says what happens, apart from what programs print.
say() {
    printf '== %s\n' "$*"
}

# Ends the script: what went wrong, and what to do.
give_up() {
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit 1
}

# answer_help ARGUMENT...: if one of them asks for help, prints the comment at the top of the script, and ends it. The script
# has changed its folder once.
answer_help() {
    [[ " $* " == *" --help "* || " $* " == *" -h "* ]] || return 0
    (cd "$OLDPWD" && sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0")
    exit
}

# may_install TOOL: ends the script if a test has started it. Tests set STENTOR_NO_INSTALL, because they install nothing.
may_install() {
    [ -z "${STENTOR_NO_INSTALL-}" ] || give_up "$1 is missing; run ./scripts/install-test-tools"
}

# need_program PROGRAM PACKAGE...: installs Debian's packages if there is no PROGRAM.
need_program() {
    local program=$1
    shift
    command -v "$program" >/dev/null && return
    may_install "$program"
    local as_root=
    [ "$(id -u)" = 0 ] || as_root=sudo
    command -v apt-get >/dev/null || give_up "$program is missing; install it and try again"
    [ -z "$as_root" ] || command -v sudo >/dev/null ||
        give_up "$program is missing; install it, for example with apt-get install $*"
    say "installing $*"
    # Tests run side by side, and only one apt-get can work at a time.
    local apt="$as_root flock --close /etc/apt env DEBIAN_FRONTEND=noninteractive apt-get"
    local install="$apt install --yes --no-install-recommends $*"
    # The list of packages may be old, or none.
    $install >/dev/null 2>&1 || { $apt update >/dev/null && $install >/dev/null; } || give_up "cannot install $*"
}

# The version that rust-toolchain.toml names.
rust_wanted() {
    sed -n 's/^channel = "\(.*\)"/\1/p' rust-toolchain.toml
}

# Whether cargo, called here, is of the version that is wanted. The question alone installs nothing.
rust_is_there() {
    RUSTUP_AUTO_INSTALL=0 cargo --version 2>/dev/null | grep -q "^cargo $(rust_wanted) "
}

# Rust is not there and does not come: what is there, and what to do.
no_rust() {
    local found
    found=$(RUSTUP_AUTO_INSTALL=0 cargo --version 2>/dev/null | cut -d' ' -f1,2) || true
    give_up "Rust $(rust_wanted) could not be installed${found:+ (this machine has $found)};" \
        "install it from https://rustup.rs, and try again"
}

# need_rust [COMPONENT...]: a compiler of the version that rust-toolchain.toml names, by whatever name it is installed.
need_rust() {
    need_program cc gcc libc6-dev
    [ -n "${WITHOUT_SCRIPTS-}" ] || need_program c++ g++
    # The distribution's cargo, of another version, must not stand before rustup's.
    rust_is_there || PATH="${CARGO_HOME:-$HOME/.cargo}/bin:$PATH"
    if ! rust_is_there && command -v rustup >/dev/null; then
        local name
        for name in $(rustup toolchain list | cut -d' ' -f1); do
            RUSTUP_TOOLCHAIN=$name rust_is_there && export RUSTUP_TOOLCHAIN="$name" && break
        done
    fi
    if ! rust_is_there; then
        say "installing Rust $(rust_wanted)"
        if ! command -v rustup >/dev/null; then
            need_program curl curl ca-certificates
            curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs |
                RUSTUP_INIT_SKIP_PATH_CHECK=yes sh -s -- -y --quiet --no-modify-path --profile minimal \
                    --default-toolchain none || no_rust
        fi
        rustup toolchain install "$(rust_wanted)" --profile minimal || no_rust
        rust_is_there || no_rust
    fi
    local component
    for component in "$@"; do
        cargo "$component" --version >/dev/null 2>&1 || rustup component add "${component/fmt/rustfmt}" ||
            give_up "cargo $component is missing"
    done
}

# with_huge_pages COMMAND...: runs a build in which rustc's allocator uses transparent huge pages, and keeps freed memory.
# That saves up to a tenth of the CPU time and takes a tenth more memory, so builds on small servers do without it.
with_huge_pages() {
    MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always,dirty_decay_ms:-1} "$@"
}

# compile_server [FLAG...]: compiles target/quick/stentor, and says what to expect.
compile_server() {
    local engine=(--features scripts) WITHOUT_SCRIPTS=
    grep -qs '^ *\[\[ *script *\]\]' "${STENTOR_CONFIG-}" || engine=() WITHOUT_SCRIPTS=yes
    need_rust
    if [ -e "${CARGO_TARGET_DIR:-$PWD/target}/quick/stentor" ]; then
        say "compiling what has changed since the last start"
    else
        say "downloading and compiling about 400 crates: 5 to 10 minutes or more on two cores, and only this once"
        say "this build optimises messages and logins; cargo install and ./scripts/package optimise the rest too"
    fi
    [ -z "$WITHOUT_SCRIPTS" ] || say "the engine for scripts is left out; a start with a [[script]] in the settings adds it"
    cargo build --locked --profile quick --package stentor-server --no-default-features --features fjall,sled "${engine[@]}" "$@"
}
