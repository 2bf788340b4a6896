# shellcheck shell=bash
# Chooses how to compile with the memory that this machine has. To be sourced after need.sh.

# The megabytes that the profile `dist` needs, to optimise the whole program at once.
readonly DIST_MEGABYTES=9000
# The megabytes that one compiler needs with the profile `release`, for the largest crate.
readonly JOB_MEGABYTES=2000

# available_megabytes: the memory that programs can get without swapping, within the limits of this process's cgroups.
available_megabytes() {
    local megabytes controllers group file limit
    megabytes=$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo)
    while IFS=: read -r _ controllers group; do
        # The limit of a group applies to the groups in it too.
        while :; do
            case $controllers in
                "") file=/sys/fs/cgroup$group/memory.max ;;
                memory) file=/sys/fs/cgroup/memory$group/memory.limit_in_bytes ;;
                *) break ;;
            esac
            limit=$(cat "$file" 2>/dev/null) || limit=max
            if [ "$limit" != max ] && [ $((limit >> 20)) -lt "$megabytes" ]; then
                megabytes=$((limit >> 20))
            fi
            [ -n "$group" ] || break
            group=${group%/*}
        done
    done </proc/self/cgroup
    echo "$megabytes"
}

# fitting_build MEGABYTES CORES: prints the best profile that fits into this memory, and how many compilers may run at once.
fitting_build() {
    local profile=dist jobs=$(($1 / JOB_MEGABYTES))
    [ "$1" -ge "$DIST_MEGABYTES" ] || profile=release
    [ "$jobs" -le "$2" ] || jobs=$2
    [ "$jobs" -ge 1 ] || jobs=1
    echo "$profile $jobs"
}

# choose_build: sets `profile` to the one that fits, unless it is set, limits cargo's jobs, and says what to expect.
# STENTOR_BUILD_MEGABYTES replaces the measurement, because a step of an image's build may not see its limit.
choose_build() {
    local megabytes=${STENTOR_BUILD_MEGABYTES:-$(available_megabytes)} fitting jobs
    [[ $megabytes =~ ^[1-9][0-9]*$ ]] || give_up "STENTOR_BUILD_MEGABYTES must be a number, such as 4000, not $megabytes"
    read -r fitting jobs < <(fitting_build "$megabytes" "$(nproc)")
    export CARGO_BUILD_JOBS=${CARGO_BUILD_JOBS:-$jobs}
    if [ -z "${profile-}" ] && [ "$fitting" != dist ]; then
        say "$megabytes MB of memory are available, and the profile dist needs $DIST_MEGABYTES, so this build uses release"
        say "its server needs about a tenth more CPU for a message, and its commands, API and console are not optimised"
        say "for the faster program, build on a larger machine (a package: with the same Debian release)"
    fi
    [ "$megabytes" -ge "$JOB_MEGABYTES" ] ||
        say "the compiler needs $JOB_MEGABYTES MB of memory; if it is killed, add swap and build again"
    profile=${profile:-$fitting}
    say "compiling with the profile $profile; the first time takes about 25 minutes"
} >&2
