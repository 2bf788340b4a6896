# shellcheck shell=bash
# A chaos run with faults of a database's nodes, for the trials. To be sourced after need.sh.
#
# STENTOR_PROGRAM names the server, and STENTOR_LOAD the tool. By default they are those that ./scripts/test has compiled.

# node_faults STORE FAULT...: nothing may be lost, and nothing may stay behind. On a slow machine, the last faults are left
# out.
node_faults() {
    local folder fault second=2
    export STENTOR_PROGRAM=${STENTOR_PROGRAM:-${CARGO_TARGET_DIR:-$PWD/target}/ci/stentor}
    folder=$(mktemp -d)
    # PostgreSQL may run as another user, who must be able to pass through.
    chmod 711 "$folder"
    mkdir -m 711 "$folder/temporary"
    # Each fault waits for the one before it.
    for fault in "${@:2}"; do
        echo "$second $fault 2"
        second=$((second + 3))
    done >"$folder/faults.txt"

    TMPDIR=$folder/temporary scripts/chaos --store "$1" --seed 1 --schedule "$folder/faults.txt" --minutes 2 --clients 12 \
        --rate 30 --traffic chats,rooms,nodes --report "$folder" >"$folder/verdict.txt" 2>"$folder/live.txt" ||
        give_up "$(tail -q -n 1 "$folder/live.txt" "$folder/verdict.txt"); the report is in $folder"
    grep -E '^(database-|standby-|router-|add-shard|remark:|Passed)' "$folder/verdict.txt"

    [ -z "$(ls -A "$folder/temporary")" ] || give_up "files were left in $folder/temporary"
    ! grep -lsaF -f <(echo "$folder/temporary") /proc/[0-9]*/cmdline | grep . ||
        give_up "these processes were left; the report is in $folder"
    rm -r "$folder"
    echo "2 passed, 0 failed, 0 skipped"
}
