# shellcheck shell=bash
# Partitions of the cluster of scripts/cluster, without root. To be sourced there.
#
# From the first partition on, the members reach each other through proxies of stentor-load on 127.0.1.1, 127.0.1.2 and
# so on. These follow the file `partition`, and end when it is deleted with the cluster.

# partition I...: cuts these members off from the others. Without any, it heals the partition.
partition() {
    local number
    for number in "$@"; do member "$number" >/dev/null; done
    answering >/dev/null
    if [ ! -e "$FOLDER/partition" ]; then
        [ $# -gt 0 ] || return 0
        for number in $(members); do
            [ "$(state "$number")" != paused ] ||
                give_up "member $number is paused; continue it first with scripts/cluster resume $number"
        done
        start_proxies
        say "restarting the members behind proxies (only for the first partition)"
        for number in $(members); do put_behind_proxy "$number"; done
        wait_for "every member's share of the accounts" is_spread "$(answering)"
    fi
    tell_proxies "$*"
}

start_proxies() {
    local load flags=()
    load=$(dirname "$(program)")/stentor-load
    if [ -z "${STENTOR_PROGRAM-}" ]; then
        need_rust
        ! has_nodes || mapfile -t flags < <(features "$(<"$FOLDER/store")")
        cargo build --locked --profile quick --package stentor-server --package stentor-load "${flags[@]}"
    fi
    [ -x "$load" ] || give_up "a partition needs stentor-load beside the program in STENTOR_PROGRAM"
    : >"$FOLDER/partition"
    setsid "$load" partitions "$FOLDER" $((PORT + 58)) $((PORT + 59)) </dev/null >"$FOLDER/partition.log" 2>&1 9>&- &
    disown
    (tell_proxies "") || { rm "$FOLDER/partition" && exit 1; }
}

# tell_proxies MEMBERS: returns when the proxies cut off these members, and no others.
tell_proxies() {
    echo "$1" >"$FOLDER/partition.next"
    mv "$FOLDER/partition.next" "$FOLDER/partition"
    wait_for "the answer of the proxies" cmp "$FOLDER/partition" "$FOLDER/partition.applied" ||
        give_up "the proxies do not run: $(cat "$FOLDER/partition.log")"
}

# put_behind_proxy I: makes the member name its proxy as its address, once there are proxies.
put_behind_proxy() {
    [ -e "$FOLDER/partition" ] || return 0
    sed -i -E 's/^(link|gossip) = "127\.0\.0\.(.*)/&\nadvertise_\1 = "127.0.1.\2/' "$FOLDER/$1/stentor.toml"
    [ "$(state "$1")" = running ] || return 0
    drain "$1" >/dev/null
    start "$1"
    ready "$1"
}
