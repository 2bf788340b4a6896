#!/usr/bin/env bash
# Installs Debian's OpenLDAP for the tests, without starting its service.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/lib/need.sh
source scripts/lib/daemon.sh

PATH=$PATH:/usr/sbin
need_daemon slapd slapd
need_program ldapmodify ldap-utils
