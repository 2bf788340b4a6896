#!/usr/bin/env bash
# A private, throwaway PostgreSQL on three nodes, with Patroni and etcd. docs/develop.md describes these commands, which
# scripts/cluster and scripts/chaos use for every database of several nodes.
#
#   patroni.sh install           installs Debian's packages, without starting their services
#   patroni.sh start DIR         creates the nodes in DIR, starts them, and returns when they are ready
#   patroni.sh stop DIR          ends all processes, and removes DIR
#   patroni.sh url DIR           prints the URL of the database, with the password and all hosts
#   patroni.sh nodes DIR         prints the names of the nodes
#   patroni.sh primary DIR       prints the node that accepts writes; fails if there is none
#   patroni.sh standby DIR       prints the synchronous standby; fails if there is none
#   patroni.sh ready DIR         waits until all nodes work, and one is a synchronous standby
#   patroni.sh pids DIR NODE     prints all processes of a node
#   patroni.sh links DIR NODE    prints the processes that connect it with the other nodes. SIGSTOP cuts it off
#   patroni.sh restart DIR NODE  kills what is left of a node, and starts it again
#   patroni.sh switch DIR        makes the synchronous standby the primary, in a planned way
#
# Each node has PostgreSQL, Patroni, a member of etcd, and its own loopback address. Addresses and ports are random. Nodes
# reach each other's PostgreSQL and Patroni through socat, so that a node can be cut off without root. etcd has no
# password, so other users of this machine could change the database's settings.
#
# PostgreSQL does not run as root. Then everything runs as the user postgres, who must be able to reach DIR.
set -euo pipefail
# The nodes would keep open whatever the caller left open.
for fd in "/proc/$$/fd"/*; do
    fd=${fd##*/}
    [ "$fd" -le 2 ] || [ "$fd" = 255 ] || exec {fd}>&-
done
readonly USAGE="usage: patroni.sh install, patroni.sh start|stop|url|nodes|primary|standby|ready|switch DIR, or patroni.sh pids|links|restart DIR NODE"
dir=$(realpath -m "${2-.}")
cd "$(dirname "$0")/../.."
# shellcheck source=scripts/lib/need.sh
source scripts/lib/need.sh
# shellcheck source=scripts/lib/daemon.sh
source scripts/lib/daemon.sh

readonly NODES=(node1 node2 node3) DEADLINE=150
# The distance of each port from the first one. The other nodes use those that end in _LINK.
readonly SQL=0 SQL_LINK=1 API=2 API_LINK=3 ETCD=4 ETCD_LINK=5
as_user=()
[ "$(id -u)" != 0 ] || as_user=(setpriv --reuid postgres --regid postgres --clear-groups)

install_it() {
    scripts/lib/postgres.sh install
    need_program curl curl >&2
    need_program socat socat >&2
    need_daemon etcd etcd-server >&2
    need_daemon patroni patroni python3-etcd >&2
}

# The folder of PostgreSQL's programs, which Debian keeps out of the path.
programs() {
    dirname "$(readlink -f "$(command -v initdb || printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort -V | tail -n 1)")"
}

# Chooses the network of the nodes, and six ports that nothing on this machine uses.
choose_addresses() {
    local used
    while :; do
        port=$((20000 + RANDOM % 12000))
        used=$(printf ':%04X |' $(seq "$port" $((port + ETCD_LINK))))
        grep -qsE "${used%|}" /proc/net/tcp /proc/net/tcp6 || break
    done
    network=127.$((200 + RANDOM % 50)).$((RANDOM % 256))
    password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
    echo "$network $port $password" >"$dir/addresses"
}

# at NODE PORT: an address of a node.
at() {
    echo "$network.${1#node}:$((port + $2))"
}

# The section of Patroni's settings for etcd. With etcd3, Patroni 3.0 lets a primary that hung take the role back from its
# successor, whose commits are then lost.
protocol() {
    if grep -qsx 'patroni [0-2][.].*\|patroni 3[.]0[.].*' "$dir/version"; then echo etcd; else echo etcd3; fi
}

# The times are shorter than those in docs/postgresql.md, so that a run has room for more failovers. Each Patroni uses only
# its own node's etcd, so that it loses etcd when the node is cut off. That page explains wal_sender_timeout.
configure() {
    mkdir "$dir/$1"
    cat >"$dir/$1/patroni.yml" <<END
scope: stentor
name: $1
restapi:
  listen: $(at "$1" $API)
  connect_address: $(at "$1" $API_LINK)
  authentication: {username: patroni, password: '$password'}
$(protocol): {hosts: '$(at "$1" $ETCD)', use_proxies: true}
watchdog: {mode: 'off'}
bootstrap:
  initdb: [{encoding: UTF8}, {locale: C}, no-sync]
  dcs:
    ttl: 12
    loop_wait: 2
    retry_timeout: 5
    synchronous_mode: true
    synchronous_mode_strict: true
    postgresql:
      use_pg_rewind: true
      remove_data_directory_on_rewind_failure: true
      remove_data_directory_on_diverged_timelines: true
      parameters: {max_connections: ${STENTOR_DATABASE_CONNECTIONS:-200}, wal_log_hints: 'on', wal_sender_timeout: 3s}
postgresql:
  listen: $(at "$1" $SQL)
  connect_address: $(at "$1" $SQL_LINK)
  data_dir: '$dir/$1/data'
  pgpass: '$dir/$1/pgpass'
  bin_dir: '$(programs)'
  basebackup: [{checkpoint: fast}, no-sync]
  parameters: {unix_socket_directories: '', dynamic_shared_memory_type: mmap, wal_retrieve_retry_interval: 1s}
  pg_hba: [host all all 127.0.0.0/8 scram-sha-256, host replication all 127.0.0.0/8 scram-sha-256]
  authentication:
    superuser: {username: postgres, password: '$password'}
    replication: {username: replicator, password: '$password'}
END
}

# spawn NODE LOG COMMAND...: starts a process in the node's folder, by which `pids` knows it. It gets none of the caller's
# settings for PostgreSQL, Patroni, etcd or proxies.
spawn() {
    (cd "$dir/$1" && exec setsid --fork env --ignore-environment PATH="$PATH" HOME="$dir/$1" "${as_user[@]}" "${@:3}") \
        </dev/null >>"$dir/$1-$2.log" 2>&1
}

launch() {
    local node peers=() own flags=()
    [ "$(protocol)" != etcd ] || flags=(--enable-v2=true)
    for node in "${NODES[@]}"; do peers+=("$node=http://$(at "$node" $ETCD_LINK)"); done
    spawn "$1" etcd etcd "${flags[@]}" --name "$1" --data-dir etcd --initial-cluster "$(IFS=, && echo "${peers[*]}")" \
        --listen-client-urls "http://$(at "$1" $ETCD)" --advertise-client-urls "http://$(at "$1" $ETCD)" \
        --listen-peer-urls "http://$(at "$1" $ETCD_LINK)" --initial-advertise-peer-urls "http://$(at "$1" $ETCD_LINK)"
    for own in $SQL $API; do
        spawn "$1" socat socat "TCP-LISTEN:$((port + own + 1)),bind=$network.${1#node},fork,reuseaddr,nodelay" \
            "TCP:$(at "$1" "$own"),nodelay"
    done
    # Patroni chooses etcd's protocol once, by the version of the whole cluster. A new cluster first reports 3.0.
    # shellcheck disable=SC2016 # The inner shell expands its arguments.
    spawn "$1" patroni sh -c 'until curl --silent --max-time 5 "$1" | grep -q "etcdcluster...3[.][1-9]"; do sleep 0.5; done
        exec patroni "$2"' patroni "http://$(at "$1" $ETCD)/version" "$dir/$1/patroni.yml"
}

# pids [NODE]: the processes that work in the node's folder, or in that of any node. A process with a terminal is somebody's
# shell. In a container, only the processes' own user may see their folder.
pids() {
    local link stat pid terminal
    "${as_user[@]}" find /proc -mindepth 2 -maxdepth 2 -name cwd -printf '%h %l/\n' 2>/dev/null |
        while read -r pid link; do
            [[ $link = "$dir/${1-node}"* ]] && read -r stat 2>/dev/null <"$pid/stat" || continue
            read -r _ _ _ _ terminal _ <<<"${stat##*) }"
            [ "$terminal" != 0 ] || echo "${pid#/proc/}"
        done || true
}

# A standby opens its connection itself, so the other node's socat carries it. Its receiver stands for it here.
links() {
    local pid
    for pid in $(pids "$1"); do
        ! grep -qsaE '^(etcd|socat)|^postgres: .*walreceiver' "/proc/$pid/cmdline" || echo "$pid"
    done
}

# end [NODE]: kills the processes of a node, or of all.
end() {
    local left deadline=$((SECONDS + 20))
    while mapfile -t left < <(pids "$@") && [ ${#left[@]} != 0 ]; do
        [ $SECONDS -lt $deadline ] || give_up "the database in $dir does not end; its processes are ${left[*]}"
        kill -KILL "${left[@]}" 2>/dev/null || true
        sleep 0.1
    done
}

stop() {
    local file key
    [ -e "$dir/addresses" ] || { rmdir "$dir" 2>/dev/null || true; return; }
    end
    # A killed PostgreSQL leaves a segment of shared memory.
    for file in "$dir"/node*/data/postmaster.pid; do
        read -r key _ < <(sed -n 7p "$file" 2>/dev/null) || continue
        "${as_user[@]}" ipcrm --shmem-key "$key" 2>/dev/null || true
    done
    rm -rf "$dir"
}

# api NODE PATH ARGUMENT...: a request to a node's Patroni, as the other nodes would make it.
api() {
    curl --disable --silent --fail --noproxy '*' --max-time 1 "${@:3}" "http://$(at "$1" $API_LINK)/$2"
}

# node_that_is ROLE: prints the node whose Patroni says that it has the role.
node_that_is() {
    local node
    for node in "${NODES[@]}"; do
        ! api "$node" "$1" >/dev/null || { echo "$node" && return; }
    done
    return 1
}

# sql NODE: runs the statements of the standard input.
sql() {
    PGPASSWORD=$password PGCONNECT_TIMEOUT=3 "$(programs)/psql" --no-psqlrc --quiet --tuples-only --no-align \
        --set ON_ERROR_STOP=1 "postgresql://postgres@$(at "$1" $SQL)/postgres"
}

is_ready() {
    local primary
    primary=$(node_that_is primary) && node_that_is synchronous >/dev/null &&
        [ "$(sql "$primary" 2>/dev/null <<<"SELECT count(*) FROM pg_stat_replication
            WHERE state = 'streaming' AND application_name LIKE 'node_'")" = $((${#NODES[@]} - 1)) ]
}

ready() {
    local deadline=$((SECONDS + DEADLINE))
    until is_ready; do
        [ -e "$dir" ] || give_up "the database in $dir was stopped"
        if [ $SECONDS -ge $deadline ]; then
            tail -n 5 "$dir"/node*-patroni.log >&2
            give_up "the nodes are not ready after $DEADLINE seconds; the ends of their logs are above"
        fi
        sleep 0.5
    done
}

start() {
    local node
    install_it
    mkdir -p "$dir"
    [ -z "$(ls -A "$dir")" ] || give_up "$dir is not empty"
    chmod 700 "$dir"
    trap stop EXIT
    choose_addresses
    patroni --version >"$dir/version"
    for node in "${NODES[@]}"; do configure "$node"; done
    [ "$(id -u)" != 0 ] || chown -R postgres "$dir"
    "${as_user[@]}" test -x "$dir" || give_up "the user postgres cannot reach $dir"
    for node in "${NODES[@]}"; do launch "$node"; done
    ready
    sql "$(node_that_is primary)" <<<"CREATE USER stentor PASSWORD '$password'; CREATE DATABASE stentor OWNER stentor"
    trap - EXIT
}

url() {
    local node hosts=()
    for node in "${NODES[@]}"; do hosts+=("$(at "$node" $SQL)"); done
    echo "postgresql://stentor:$password@$(IFS=, && echo "${hosts[*]}")/stentor"
}

# Patroni's answer may come before the switch has ended, or say that it does not know. So the roles decide.
switch() {
    local from to deadline=$((SECONDS + DEADLINE))
    from=$(node_that_is primary) || give_up "the database has no primary at the moment"
    to=$(node_that_is synchronous) || give_up "the database has no synchronous standby at the moment"
    while api "$from" primary >/dev/null || ! node_that_is primary >/dev/null; do
        [ $SECONDS -lt $deadline ] || give_up "$to has not taken over from $from after $DEADLINE seconds"
        api "$from" switchover --max-time 30 --data "{\"leader\": \"$from\", \"candidate\": \"$to\"}" \
            --config - <<<"user = patroni:$password" >/dev/null || sleep 1
    done
}

case "$#:${1-}" in
    1:install)
        install_it
        exit
        ;;
    2:start | 2:stop) ;;
    2:url | 2:nodes | 2:primary | 2:standby | 2:ready | 2:switch | 3:pids | 3:links | 3:restart)
        read -r network port password 2>/dev/null <"$dir/addresses" || give_up "there is no database in $dir"
        [[ $# = 2 || $3 = node[123] ]] || give_up "there is no node $3; there are ${NODES[*]}"
        ;;
    *) give_up "$USAGE" ;;
esac
case $1 in
    nodes) printf '%s\n' "${NODES[@]}" ;;
    primary) node_that_is primary ;;
    standby) node_that_is synchronous ;;
    restart)
        end "$3"
        launch "$3"
        ;;
    *) "$1" "${@:3}" ;;
esac
