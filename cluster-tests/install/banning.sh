# shellcheck shell=bash
# The log in the journal, and the fail2ban jail of docs/hardening.md. To be sourced by newcomer.sh.

step "The journal has the priority of each line"
cp /etc/stentor/stentor.toml unbanned.toml
echo 'mistake = true' >>/etc/stentor/stentor.toml
systemctl reload stentor || true
cp unbanned.toml /etc/stentor/stentor.toml
journal() {
    journalctl --no-pager --output cat --unit stentor --priority "$1" | grep -- "$2"
}
eventually journal err..err '^stentor: .*mistake: is not a known setting'
journal warning '^[0-9].* could not reload the configuration'
journal info..info '^[0-9].* INFO ' >/dev/null
[ -z "$(journal info..info ' WARN \| ERROR ')" ]

follow hardening.md "Failed logins and fail2ban"
eventually fail2ban-client status stentor
# fail2ban spares the addresses of the machine's interfaces.
ip route add local 198.51.100.0/24 dev lo
office=198.51.100.1 guesser=198.51.100.2 password="secret of juliet@example.org"

step "An outage of the login provider bans nobody"
install -m 640 -g stentor <(stentor cluster key) /etc/stentor/login.secret
printf '%s\n' '[host.login]' 'provider = "http"' 'http = { url = "http://127.0.0.1:1/", secret_file = "login.secret" }' >>/etc/stentor/stentor.toml
stentor reload
for _ in $(seq 12); do
    [ "$(chat plain $office "$password")" != success ]
done
eventually journal info "refused a login .*temporary-auth-failure.* address=$office"
cp unbanned.toml /etc/stentor/stentor.toml
stentor reload

step "Ten wrong passwords ban their address, until the ban is lifted"
for _ in $(seq 10); do
    [ "$(chat plain $guesser guess)" = not-authorized ]
done
# A ban that begins during a login leaves that connection waiting for minutes, so the attempt gets a timeout.
is_banned() {
    [ "$(timeout 20 python3 "$HERE/chat.py" plain "$1" "$password")" = unreachable ]
}
eventually is_banned $guesser
fail2ban-client status stentor | tee jail
grep --perl-regexp 'Total failed:\s+10$' jail
[ "$(chat plain $office "$password")" = success ]
fail2ban-client unban $guesser
[ "$(chat plain $guesser "$password")" != unreachable ]

systemctl stop fail2ban
rm /etc/fail2ban/*/stentor.conf /etc/stentor/login.secret
