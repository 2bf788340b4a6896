# shellcheck shell=bash
# The parts that the trials `push`, `messenger`, `desk`, `fleet` and `integrate` share. To be sourced after need.sh.

source scripts/lib/toolchains.sh

readonly TARGET=${CARGO_TARGET_DIR:-$PWD/target}
# shellcheck disable=SC2034 # The trials use it.
readonly TOOLS=$TARGET/push
# The tests have compiled it.
STENTOR_PROGRAM=$(realpath "${STENTOR_PROGRAM:-$TARGET/ci/stentor}")
export STENTOR_PROGRAM

# need_packages SOURCE FOLDER: copies the files that git knows in SOURCE to FOLDER, and installs their npm packages there.
need_packages() {
    need_node
    mkdir -p "$2"
    (cd "$1" && git -c safe.directory='*' ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$2")
    ! cmp --silent "$2/package-lock.json" "$2/installed" || return 0
    say "installing the npm packages of $1"
    (cd "$2" && npm ci --silent --ignore-scripts --no-audit --no-fund && cp package-lock.json installed)
}

# isolated COMMAND...: runs it in a network with only loopback, because the mocks listen on all addresses. The namespace of
# processes ends all that it has started.
isolated() {
    need_program ip iproute2
    # shellcheck disable=SC2016 # The inner shell expands it.
    timeout --foreground --signal KILL 900 unshare --map-root-user --net --pid --mount-proc --fork --kill-child \
        bash -c 'ip link set lo up && "$@"; exit' isolated "$@"
}
