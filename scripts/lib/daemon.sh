# shellcheck shell=bash
# Installs Debian's packages of servers that a script starts by itself. To be sourced after need.sh.

# need_daemon PROGRAM PACKAGE...: as need_program, but the package does not start its service.
need_daemon() (
    ! command -v "$1" >/dev/null || return 0
    may_install "$1"
    [ "$(id -u)" = 0 ] || give_up "$1 is missing; install it, for example with apt-get install ${*:2}"
    policy=/usr/sbin/policy-rc.d
    if [ ! -e "$policy" ]; then
        trap 'rm -f "$policy"' EXIT
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod 755 "$policy"
    fi
    need_program "$@"
)

# Installs promtool. Debian 12 has no package of that name: there it comes with the server.
need_promtool() {
    (need_program promtool promtool) 2>/dev/null || need_daemon promtool prometheus
}
