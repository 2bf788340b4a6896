#!/usr/bin/env bash
# A private, throwaway S3 server (Garage), for tests.
#
#   s3.sh start DIR   starts one on a free port of 127.0.0.1, with its files in DIR. Prints its address and an access key:
#                     http://ID:SECRET@ADDRESS/BUCKET. Ends it, and removes DIR, once standard input closes
#   s3.sh install     only installs Garage
#
# If there is no Garage, conda-forge's package is installed below the target folder.
set -euo pipefail
# Garage would keep open whatever the caller left open, also the other end of its own standard input.
for fd in /proc/$$/fd/*; do
    fd=${fd##*/}
    [ "$fd" -le 2 ] || [ "$fd" = 255 ] || exec {fd}>&-
done
cd "$(dirname "$0")/../.."
. scripts/lib/need.sh
. scripts/lib/conda.sh

readonly version=2.2.0
readonly folder=${CARGO_TARGET_DIR:-$PWD/target}/garage-$version

need_garage() {
    garage=$(command -v garage) && return
    garage=$folder/bin/garage
    [ ! -x "$garage" ] || return 0
    may_install Garage
    # Tests that run at the same time wait for one installation.
    mkdir -p "$folder"
    (
        flock 9
        [ -x "$garage" ] || conda_create "$folder/new" "garage=$version" && mkdir -p "$folder/bin" &&
            ln -sf ../new/bin/garage "$garage"
    ) 9>"$folder/lock" || give_up "Garage cannot be installed from conda-forge"
}

configure() {
    local rpc
    port=$((20000 + (RANDOM * 32768 + RANDOM) % 11999))
    rpc=$((port + 1))
    cat >"$dir/garage.toml" <<-END
		metadata_dir = "$dir/meta"
		data_dir = "$dir/data"
		db_engine = "sqlite"
		replication_factor = 1
		rpc_bind_addr = "127.0.0.1:$rpc"
		rpc_public_addr = "127.0.0.1:$rpc"
		rpc_secret = "$(od -An -N32 -tx1 /dev/urandom | tr -d ' \n')"
		[s3_api]
		s3_region = "us-east-1"
		api_bind_addr = "127.0.0.1:$port"
	END
    chmod 600 "$dir/garage.toml"
}

# Whether Garage has the port for S3. It runs on, and says that it listens, also if another process has that port.
listens() {
    local socket
    socket=$(awk -v at="$(printf '0100007F:%04X' "$port")" '$2 == at && $4 == "0A" { print $10 }' /proc/net/tcp)
    [ -n "$socket" ] && find "/proc/$server/fd" -lname "socket:\[$socket\]" 2>/dev/null | grep -q .
}

# Ports are tried until Garage has both: nobody else can take one between a look and its use.
serve() {
    local attempt
    for attempt in $(seq 20); do
        configure
        : >"$dir/log"
        "$garage" server >>"$dir/log" 2>&1 </dev/null &
        server=$!
        until grep -q ERROR "$dir/log" || ! kill -0 "$server" 2>/dev/null; do
            listens && "$garage" status >/dev/null 2>&1 && return
            sleep 0.05
        done
        stop
    done
    tail -n 5 "$dir/log" >&2
    give_up "Garage does not start"
}

stop() {
    kill "$server" 2>/dev/null || true
    wait "$server" 2>/dev/null || true
}

end() {
    stop
    rm -rf "$dir"
}

start() {
    local node key
    mkdir -p "$dir"
    export GARAGE_CONFIG_FILE=$dir/garage.toml
    server=
    trap end EXIT
    serve
    node=$("$garage" node id --quiet 2>/dev/null)
    {
        "$garage" layout assign --zone here --capacity 1G "${node%%@*}"
        "$garage" layout apply --version 1
        "$garage" bucket create files
        key=$("$garage" key create tests)
        "$garage" bucket allow --read --write files --key tests
    } >/dev/null 2>>"$dir/log"
    printf 'http://%s:%s@127.0.0.1:%s/files\n' "$(value 'Key ID' "$key")" "$(value 'Secret key' "$key")" "$port"
    # It is not for whoever interrupts the one who asked for it to interrupt this.
    trap '' INT TERM HUP
    cat >/dev/null
}

# value NAME TEXT: what the text says of the name.
value() {
    sed -n "s/^$1: *//p" <<<"$2"
}

case "$#:${1-}" in
2:start) dir=$(realpath -m "$2") ;;
1:install) ;;
*) give_up "usage: s3.sh start DIR, or s3.sh install" ;;
esac
need_garage
[ "$1" = install ] || start
