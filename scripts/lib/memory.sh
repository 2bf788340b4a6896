# shellcheck shell=bash
# Chooses how to compile with the memory that this machine has. To be sourced.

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
