#!/usr/bin/env bash
# A private, throwaway MongoDB with two shards, for tests and trials. Node N has the address 127.0.0.N. It runs a router
# (mongos), and a server (mongod) of each shard. The first shard also keeps MongoDB's own configuration.
#
#   mongodb.sh install           only installs the programs
#   mongodb.sh start DIR         starts three nodes on free ports, with their files in DIR, and prints the URL
#   mongodb.sh light DIR         the same with one node. Stops it once standard input closes
#   mongodb.sh stop DIR          ends all processes, and removes DIR
#   mongodb.sh url DIR           prints the URL, with the password and all routers
#   mongodb.sh nodes DIR         prints the address of each node on a line. NODE is one of them
#   mongodb.sh primary DIR       prints the node with the primary of the first shard, which has the leases. Fails
#                                if there is none
#   mongodb.sh ready DIR         waits until all processes work, and each shard has a primary
#   mongodb.sh pids DIR NODE     prints the ids of the node's processes
#   mongodb.sh links DIR NODE    prints those of the relays between it and the other nodes. SIGSTOP cuts it off
#   mongodb.sh restart DIR NODE  kills what is left of a node, and starts it again
#   mongodb.sh add-shard DIR     adds a third shard, and moves a third of the slots to it
#
# If DIR/router.pem (a certificate and its key) and DIR/authority.pem exist at the start, the routers also accept TLS.
# Without mongod and mongos on the PATH, conda-forge's package is installed below the target folder.
#
# With STENTOR_LINKS=1 at the start, nodes reach each other through relays (socat), so that one can be cut off without root.
# They then know each other by names. nss_wrapper resolves these on each node to that node's own relays.
set -euo pipefail
# The servers would keep open whatever the caller left open, also the other end of this script's standard input.
for fd in "/proc/$$/fd"/*; do
    fd=${fd##*/}
    [ "$fd" -le 2 ] || [ "$fd" = 255 ] || exec {fd}>&-
done
[ $# -lt 2 ] || dir=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
source scripts/lib/need.sh
source scripts/lib/toolchains.sh

# The oldest series that docs/stores.md allows, so that the tests notice if the engine needs a newer one.
readonly VERSION=8.0.23 PYMONGO_VERSION=4.21.0 RESOLVER=libnss_wrapper.so
readonly FOLDER=${CARGO_TARGET_DIR:-$PWD/target}/mongodb-$VERSION

install_servers() {
    conda_create "$FOLDER/servers" "mongodb=$VERSION"
    touch "$FOLDER/servers/installed"
}

# Tests that run at the same time wait for one installation.
need_programs() {
    mkdir -p "$FOLDER"
    {
        flock 9
        if ! command -v mongod >/dev/null || ! command -v mongos >/dev/null; then
            [ -e "$FOLDER/servers/installed" ] || install_servers
            bin=$FOLDER/servers/bin/
        fi
        # The package has no shell, so commands go through Python.
        need_venv "$FOLDER/python" "pymongo==$PYMONGO_VERSION"
    } 9>"$FOLDER/lock" >&2
    [ "${STENTOR_LINKS-}" != 1 ] || need_link_programs >&2
}

need_link_programs() {
    need_program socat socat
    # The loader complains about a library that it does not find.
    [ -z "$(LD_PRELOAD=$RESOLVER env true 2>&1)" ] || need_program "$RESOLVER" libnss-wrapper
}

admin() {
    "$FOLDER/python/bin/python" scripts/lib/mongodb_admin.py "$dir" "$@" </dev/null
}

# pid_of NODE/NAME: the id of that process, if it runs. The number in its file may be another's by now.
pid_of() {
    local pid
    pid=$(cat "$dir/$1/pid" 2>/dev/null) || return 1
    tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline" | grep -qF -- "$dir/${1/\//-}.log" && echo "$pid"
}

# start_process NODE NAME: starts the router, or the server of a shard.
start_process() {
    local place=$dir/$1/$2 command
    mkdir -p "$place/data"
    # A journal takes 300 MB otherwise, and a cache half of the machine's memory.
    local cache=0.25
    # Tests write the largest values. MongoDB may abort a transaction that takes a tenth of its cache.
    [ ! -e "$dir/light" ] || cache=1
    command=("${bin}mongod" --replSet "$2" --dbpath "$place/data" --wiredTigerCacheSizeGB "$cache" --oplogSize 200
        --wiredTigerEngineConfigString "log=(file_max=20MB,prealloc=false)")
    case $2 in
        a) command+=(--configsvr) ;;
        b | c) command+=(--shardsvr) ;;
        router)
            command=("${bin}mongos" --configdb "a/$(sed "s/$/:$(<"$dir/a.port")/" "$dir/names" | paste -sd,)")
            [ ! -e "$dir/router.pem" ] || command+=(--tlsMode allowTLS --tlsCertificateKeyFile "$dir/router.pem"
                --tlsCAFile "$dir/authority.pem" --tlsAllowConnectionsWithoutCertificates)
            # Tests make commands fail.
            [ ! -e "$dir/light" ] || command+=(--setParameter enableTestCommands=1)
            ;;
    esac
    [ ! -e "$dir/$1.hosts" ] || command=(env LD_PRELOAD="$RESOLVER" NSS_WRAPPER_HOSTS="$dir/$1.hosts" "${command[@]}")
    setsid "${command[@]}" --bind_ip "$1" --port "$(<"$dir/$2.port")" --nounixsocket --keyFile "$dir/key" --quiet \
        --setParameter diagnosticDataCollectionEnabled=false --logpath "$dir/$1-$2.log" --logappend \
        >>"$place/output" 2>&1 </dev/null &
    echo $! >"$place/pid"
    disown
}

# relay FROM TO: the address at which one node reaches another.
relay() {
    if [ "$1" = "$2" ]; then echo "$1"; else echo "127.1.${1##*.}.${2##*.}"; fi
}

# Writes the names by which the nodes know each other, and for each node their addresses.
name_nodes() {
    local from to
    [ "${STENTOR_LINKS-}" = 1 ] || { cp "$dir/nodes" "$dir/names" && return; }
    sed 's/.*[.]\(.*\)/node\1.test/' "$dir/nodes" >"$dir/names"
    for from in $(<"$dir/nodes"); do
        for to in $(<"$dir/nodes"); do echo "$(relay "$from" "$to") node${to##*.}.test"; done >"$dir/$from.hosts"
    done
}

# start_relays FROM PORT: starts the relays from a node to the servers of a shard. `links` knows them by their log.
start_relays() {
    local to
    [ -e "$dir/$1.hosts" ] || return 0
    for to in $(<"$dir/nodes"); do
        [ "$to" = "$1" ] || setsid --fork socat -lf "$dir/relay-$1-$to" \
            "TCP-LISTEN:$2,bind=$(relay "$1" "$to"),fork,reuseaddr,nodelay,backlog=128" "TCP:$to:$2,nodelay" \
            </dev/null >/dev/null 2>&1
    done
}

# start_everywhere NAME...: starts these processes on each node, on free ports.
start_everywhere() {
    local name node
    for name in "$@"; do
        admin choose-port "$name"
        for node in $(<"$dir/nodes"); do
            [ "$name" = router ] || start_relays "$node" "$(<"$dir/$name.port")"
            start_process "$node" "$name"
        done
    done
}

pids() {
    local name
    for name in a b c router; do pid_of "$1/$name" || true; done
}

# The patterns are no arguments, or grep would find itself.
links() {
    local other
    for other in $(<"$dir/nodes"); do printf '%s\n' "$dir/relay-$1-$other" "$dir/relay-$other-$1"; done |
        grep -lsaF -f /dev/stdin /proc/[0-9]*/cmdline | cut -d/ -f3 || true
}

# end COMMAND NODE: kills the processes that the command lists.
end() {
    local running deadline=$((SECONDS + 30))
    while mapfile -t running < <("$@") && [ ${#running[@]} != 0 ]; do
        [ $SECONDS -lt $deadline ] || give_up "the database in $dir does not end; its processes are ${running[*]}"
        kill -KILL "${running[@]}" 2>/dev/null || true
        # A process that is ending has lost its command line, but may still have its port.
        while [ $SECONDS -lt $deadline ] && has_threads "${running[@]}"; do sleep 0.05; done
    done
}

# has_threads PID...: whether one of the processes is more than a zombie.
has_threads() {
    local pid
    for pid in "$@"; do
        ! grep -qsE '^State:\s+[^Z[:space:]]' "/proc/$pid"/task/*/status || return 0
    done
    return 1
}

end_processes() {
    local node
    for node in $(<"$dir/nodes"); do
        end pids "$node"
        end links "$node"
    done
}

stop() {
    [ -e "$dir/nodes" ] || return 0
    end_processes
    rm -rf "$dir"
}

# start NODES
start() {
    local attempt
    [ ! -e "$dir/nodes" ] || give_up "$dir has a database already"
    need_programs
    umask 077
    mkdir -p "$dir"
    trap stop EXIT
    seq --format 127.0.0.%g "$1" >"$dir/nodes"
    name_nodes
    od -An -N16 -tx1 /dev/urandom | tr -d ' ' >"$dir/password"
    od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$dir/key"
    # Another process may take a port between its choice and its use.
    for attempt in 1 2 3; do
        start_everywhere a b router
        admin set-up && trap - EXIT && return
        [ "$attempt" != 3 ] || tail -q -n 2 "$dir"/*.log "$dir"/127.*/*/output >&2 || true
        end_processes
        rm -rf "$dir"/127.*/ "$dir"/*.log
    done
    give_up "MongoDB does not start"
}

url() {
    echo "mongodb://stentor:$(<"$dir/password")@$(sed "s/$/:$(<"$dir/router.port")/" "$dir/nodes" | paste -sd,)/stentor"
}

light() {
    mkdir -p "$dir"
    touch "$dir/light"
    start 1
    trap stop EXIT
    url
    # Whoever interrupts the caller must not interrupt the removal.
    trap '' INT TERM HUP
    cat >/dev/null
}

restart() {
    local name
    need_programs
    end pids "$1"
    for name in a b c router; do
        [ ! -e "$dir/$name.port" ] || start_process "$1" "$name"
    done
}

add_shard() {
    need_programs
    [ -e "$dir/c.port" ] || start_everywhere c
    admin add-shard
}

bin=
case "$#:${1-}" in
    1:install | 2:start | 2:light | 2:stop) ;;
    2:url | 2:nodes | 2:primary | 2:ready | 2:add-shard | 3:pids | 3:links | 3:restart)
        [ -e "$dir/nodes" ] || give_up "$dir has no database"
        [ $# = 2 ] || grep -qxF -- "$3" "$dir/nodes" || give_up "$3 is not one of the nodes: $(paste -sd' ' "$dir/nodes")"
        ;;
    *)
        sed -n 's/^#   mongodb/usage: mongodb/p' scripts/lib/mongodb.sh >&2
        exit 1
        ;;
esac
case $1 in
    install) need_programs ;;
    start) start 3; url ;;
    light) light ;;
    stop) stop ;;
    url) url ;;
    nodes) cat "$dir/nodes" ;;
    primary | ready) admin "$1" ;;
    pids | links | restart) "$1" "$3" ;;
    add-shard) add_shard ;;
esac
