# shellcheck shell=bash
# The database of scripts/cluster, if it has several nodes. To be sourced there.
#
# The file `store` names the script that runs the nodes, and the file `database` their folder.

has_nodes() {
    [ -s "$FOLDER/store" ]
}

# features STORE: prints the flag with which cargo compiles the store's engine, if it needs one.
features() {
    [ "$1" != mongodb ] || echo --features=mongodb
}

# nodes COMMAND [NODE]: a command of the database's script.
nodes() {
    "scripts/lib/$(<"$FOLDER/store").sh" "$1" "$(<"$FOLDER/database")" "${@:2}"
}

# start_nodes STORE
start_nodes() {
    "scripts/lib/$1.sh" install
    # The database may run as another user, who must be able to reach its folder.
    mktemp -d "${TMPDIR:-/tmp}/stentor-cluster.XXXXXX" >"$FOLDER/database"
    echo "$1" >"$FOLDER/store"
    nodes start >/dev/null
    keep_url "$(nodes url)"
}

end_nodes() {
    nodes stop || give_up "$FOLDER is kept: scripts/cluster down, once more, ends what is left"
}

show_nodes() {
    local primary node pid state
    primary=$(nodes primary 2>/dev/null) || primary=
    for node in $(nodes nodes); do
        state=dead
        for pid in $(nodes pids "$node"); do
            state=running
            ! grep -qs '^State:.T' "/proc/$pid/status" || { state=paused && break; }
        done
        [ "$node" != "$primary" ] || state+=", primary"
        echo "database  $node  $state"
    done
}

failover_hint() {
    echo "  The database has three nodes. To see a failover: scripts/cluster database kill primary"
}

# signal_node SIGNAL NODE
signal_node() {
    local listed pids
    listed=$(nodes pids "$2")
    [ -n "$listed" ] || give_up "$2 of the database is not running"
    mapfile -t pids <<<"$listed"
    # Some may have ended since.
    kill "-$1" "${pids[@]}" 2>/dev/null || true
}

# change_only STORE VERB: a planned change that only this database has. It begins when all nodes work.
change_only() {
    [ "$(<"$FOLDER/store")" = "$1" ] || give_up "database $2 needs --store $1"
    ! show_nodes | grep -E 'dead|paused' >&2 || give_up "start or resume this node first"
    nodes ready
    nodes "$2"
}

# change_node VERB [NODE]
change_node() {
    local node=${2-}
    has_nodes || give_up "there is no database of several nodes; start one with scripts/cluster up --store patroni"
    [ "$node" != primary ] || node=$(nodes primary) || give_up "the database has no primary at the moment"
    case "$#:${1-}" in
        2:kill)
            # The processes hang first, so that none starts another.
            signal_node STOP "$node"
            signal_node KILL "$node"
            echo "killed $node; to start it again: scripts/cluster database start $node"
            ;;
        2:pause)
            signal_node STOP "$node"
            echo "paused $node; to continue it: scripts/cluster database resume $node"
            ;;
        2:resume) signal_node CONT "$node" ;;
        2:start)
            [ -z "$(nodes pids "$node" 2>/dev/null)" ] || give_up "$node of the database is already running"
            nodes restart "$node"
            ;;
        1:switch) change_only patroni "$1" ;;
        1:add-shard) change_only mongodb "$1" ;;
        *) give_up "unknown command: database $*. See --help" ;;
    esac
}
