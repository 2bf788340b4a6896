#!/bin/bash
# Follows docs/install.md and docs/backup.md inside of a new Debian system: each command that stands there, and after each
# part what it promises. Beside this file lie the pages, the package in first/, and one of a later version in second/.
set -euo pipefail
HERE=$(dirname "$(readlink -f "$0")")
. "$HERE/world.sh"

step() {
    printf '== %s\n' "$*"
}

# follow PAGE HEADING [FOLDER]: runs the commands below the heading, as they stand there.
follow() {
    local commands
    step "$1: $2"
    commands=$(fenced sh "$1" "$2")
    [ -n "$commands" ] || { echo "$1 has no commands below \"$2\""; exit 1; }
    (cd "$HERE/${3-}" && bash -exo pipefail -c "$commands")
}

chat() {
    python3 "$HERE/chat.py" "$@"
}

# The end of the log tells what has failed, and the journal often tells why.
trap '[ $? = 0 ] || journalctl --no-pager --output cat --unit stentor --lines 15' EXIT

follow install.md "3. Open the ports" first
follow install.md "4. Install" first
follow install.md "5. Create accounts" first
follow install.md "Check the installation" first
# Others reach this network no more than any private one. But they would find the server, and trust it.
fails stentor check dns example.org >found
grep '_xmpps-server._tcp.example.org SRV: example.org:5270' found
grep -m 1 'Certificate: valid for this name' found
stentor console | grep '^http://127.0.0.1:5281/console/login/'
python3 -c 'import urllib.request as web; assert b"Your account" in web.urlopen("https://example.org:5443/account/").read()'
systemctl status stentor | grep 'Status: "serves example.org"'
chat both

step "coturn does not start with Debian's configuration, which relays for anybody"
systemctl restart coturn
[ "$(systemctl is-active coturn)" = inactive ]
# coturn does not start on a machine that has only loopback.
ip link add name outside type veth peer name router
ip address add 192.0.2.11/32 dev outside
ip link set outside up
cp /etc/turnserver.conf debian-turnserver.conf
# As after a removal of the package.
systemctl disable coturn
follow calls.md "Set up calls"
[ "$(systemctl is-enabled coturn)" = enabled ]
follow calls.md Ports
systemctl stop coturn
ip link delete outside

follow migrate.md "On the old server's machine"
[ -z "$(ss --no-header --listening --tcp --numeric | grep -E ':(5222|5223|5269|5270|5281|5443) ')" ]
step "The confined service imports and exports an account that needs a temporary file"
mkdir -p old/example%2eorg/{accounts,archive}
echo 'return { password = "secret" }' >old/example%2eorg/accounts/nurse.dat
text=$(head --bytes 100000 /dev/zero | tr '\0' x)
for number in $(seq 120); do
    echo "item({ { \"$text\"; name = 'body'; attr = {} }; name = 'message'; key = '$number'; when = $number;"
    echo "  attr = { from = 'romeo@example.org/a'; to = 'nurse@example.org'; type = 'chat' } });"
done >old/example%2eorg/archive/nurse.list
stentor import old
stentor token create exporter --role administer >token
python3 - <<'PYTHON'
import urllib.request as web
token = open("token").read().strip()
body = b'{"jid": "nurse@example.org"}'
request = web.Request("http://127.0.0.1:15281/api/v1/user.export", body, {"Authorization": f"Bearer {token}"})
assert len(web.urlopen(request).read()) > 12_000_000
PYTHON
. "$HERE/moving.sh"

step "A secret that root can read, and the server cannot"
chgrp root /etc/stentor/certificates.secret
fails stentor check >refused 2>&1
grep 'Permission denied' refused
chgrp stentor /etc/stentor/certificates.secret
stentor check

step "A restart"
chat to-absent
systemctl restart stentor
chat catch-up

step "A renewed certificate, with the name of the rooms"
# The server keeps a young certificate if a renewal would add no name. So a name comes into DNS, after the CA has refused it.
eventually prints "problem: .*rooms.example.org" stentor certificate show example.org
echo 'rooms.example.org. A 192.0.2.10' >>example.zone
kill -HUP "$(cat nsd.pid)"
eventually getent hosts rooms.example.org
chat stay /run/stay &
staying=$!
until [ -e /run/stay ]; do
    kill -0 $staying
    sleep 0.1
done
stentor certificate renew example.org
eventually prints "names: .*rooms.example.org" stentor certificate show example.org
openssl s_client -connect example.org:5223 -servername example.org -verify_hostname rooms.example.org -verify_return_error </dev/null
rm /run/stay
wait $staying
chat both

step "certificates.md: certbot, which needs port 80"
systemctl stop stentor
follow certificates.md "Use certbot"
systemctl start stentor
runuser -u stentor -- test -r /etc/stentor/certificates/example.org.key

step "A crash"
chat to-absent
systemctl kill --signal KILL stentor
chat catch-up

follow monitoring.md "Check that the server is running"
follow monitoring.md "Logs"
. "$HERE/banning.sh"
follow rooms.md "Create, configure and delete rooms"
follow history.md "Export or delete a user's messages"
follow web.md "Invite users with a link or QR code"
step "web.md: Devices"
# The page removes a device that does not exist here.
bash -ex -c "$(fenced sh web.md "List and remove devices (FAST tokens)" | grep -v 'device remove')"

# restore HEADING BACKUP: follows a recipe of backup.md with this backup.
restore() {
    bash -ex -c "$(fenced console backup.md "$1" | sed "s|^ *\$ ||; /stentor restore/s|/var/backups/stentor/.*|$2|")"
}

step "A backup, and back to it"
chat to-absent
follow backup.md "Make a backup of the database"
chat catch-up
restore "Restore a backup: go back to yesterday" /var/backups/stentor/monday
chat catch-up

step "The confined service has made a backup by itself, and an empty server is restored from a later one"
stentor --json backups list | grep '"is_scheduled": *true'
chat to-absent
follow backup.md "Scheduled backups"
backup=$(stentor backups list | awk 'NR == 2 { print $NF }')
systemctl stop stentor
rm -r /var/lib/stentor/{store,secret,uploads}
chown -R root:root /var/backups/stentor
restore "Restore a backup: the machine is lost" "$backup"
chat catch-up

step "The same backup again, on a server that has data"
rm -r /var/lib/stentor/store.old
restore "Restore a backup: go back to yesterday" "$backup"
chat catch-up

. "$HERE/backup-disks.sh"

step "cluster.md: the certificates of members"
mkdir members && cd members
bash -ex -c "$(fenced sh cluster.md | grep 'stentor cluster init')"
cd cluster
bash -ex -c "$(fenced sh cluster.md "Use your own CA for the cluster")"
openssl verify -CAfile authority.crt a.crt d.crt
cd /run/world

follow family.md "2. Create a group"
follow family.md "3. Invite each person" | tee invited
chat invited "$(grep -o -m 1 'https://example.org:5443/invite/[^ ]*' invited)"

cp /etc/stentor/stentor.toml before.toml
echo '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 2 2"><circle cx="1" cy="1" r="1"/></svg>' >"$HERE/logo.svg"
configure web.md "Branding: your own name, logo and terms"
follow web.md "Branding: your own name, logo and terms"
python3 - <<'PYTHON'
import urllib.request as web
page = web.urlopen("https://example.org:5443/account/").read().decode()
for part in ("Verona Chat", "data:image/svg+xml", "https://example.org/terms"):
    assert part in page, part
PYTHON

configure public.md "Open registration"
configure public.md "Publish a contact and limit uploads"
follow public.md "Apply the settings and appoint moderators"
chat register

configure jitsi.md "Configure Stentor"
follow jitsi.md "Configure Stentor"
follow jitsi.md "Configure the rooms"
chat meeting
cp before.toml /etc/stentor/stentor.toml
systemctl restart stentor

step "An upgrade, with a changed setting"
printf '[limits]\nidle_seconds = 299\n' >>/etc/stentor/stentor.toml
systemctl reload stentor
settings=$(sha256sum /etc/stentor/stentor.toml)
process=$(systemctl show --property MainPID stentor)
chat to-absent
follow install.md "Upgrade and remove" second
[ "$(sha256sum /etc/stentor/stentor.toml)" = "$settings" ]
[ "$(systemctl show --property MainPID stentor)" != "$process" ] || { echo "the old program still runs"; exit 1; }
chat catch-up
chat both

step "An upgrade that refuses the settings leaves the server running"
process=$(systemctl show --property MainPID stentor)
sed -i 's/^idle_seconds = .*/idle_seconds = "long"/' /etc/stentor/stentor.toml
dpkg --install --force-downgrade "$HERE"/first/*.deb 2>&1 | tee refused
grep 'this version refuses the settings' refused
[ "$(systemctl show --property MainPID stentor)" = "$process" ]
chat both

step "What the package brings beside the program"
man -P cat stentor-user-create | grep 'Create an account'
bash -c '. /usr/share/bash-completion/completions/stentor && complete -p stentor'
[ -z "$(dpkg --listfiles stentor | xargs -I {} find {} -maxdepth 0 ! -perm -o=r | tee unreadable)" ] || { cat unreadable; exit 1; }
grep -m 1 '^rustls [0-9]' /usr/share/doc/stentor/third-party-licences
python3 - <<'PYTHON'
import pathlib, re
manual = pathlib.Path("/usr/share/doc/stentor")
links = [(page, path) for page in manual.rglob("*.md")
         for path in re.findall(r"\]\((?![a-z]+:)([^)#\s]+)", page.read_text(encoding="utf-8"))]
broken = [f"{page}: {path}" for page, path in links if not (page.parent / path).exists()]
assert links and not broken, broken
PYTHON
python3 -c 'import urllib.request as web; assert b"start.js" in web.urlopen("https://example.org:5443/chat/").read()'
systemd-analyze verify stentor.service
systemd-analyze --no-pager security stentor.service | tail -n 1

step "A removal stops the server, and leaves a configured coturn alone"
apt-get remove --yes stentor >/dev/null
[ "$(systemctl is-active stentor)" = inactive ]
[ "$(systemctl is-enabled coturn)" = enabled ]
dpkg --install "$HERE"/first/*.deb

step "Remove, and purge. With Debian's configuration, coturn does not start at the next boot"
cp debian-turnserver.conf /etc/turnserver.conf
apt-get remove --yes stentor >/dev/null
[ "$(systemctl is-enabled coturn)" = disabled ]
[ -e /etc/stentor/stentor.toml ] && [ -e /var/lib/stentor/store ]
touch /var/backups/stentor/kept
apt-get purge --yes stentor >/dev/null
[ ! -e /etc/stentor ] && [ ! -e /var/lib/stentor ] && [ -e /var/backups/stentor/kept ]
[ -z "$(getent passwd stentor)" ]
[ -z "$(find / -xdev -name '*stentor*' -not -path "$HERE/*" -not -path '/var/backups/*' -not -path '/proc/*' \
    -not -path '/var/log/*' -not -path '/var/cache/*' -not -path '/run/*' -not -path '/var/lib/ufw/*' | tee left)" ] || { cat left; exit 1; }

follow tarball.md "Extract the archive" first
follow tarball.md "Run it as a systemd service"
follow install.md "5. Create accounts"
follow tarball.md "Extract the archive" first
follow tarball.md Upgrade
chat both
python3 -c 'import urllib.request as web; assert b"start.js" in web.urlopen("https://example.org:5443/chat/").read()'
follow tarball.md Uninstall
[ -z "$(find /usr/local /etc/systemd -name '*stentor*' | tee left)" ] || { cat left; exit 1; }
rm -r /etc/stentor /var/lib/stentor
userdel stentor
hash -r

dpkg --extract "$HERE"/first/*.deb "$HERE/image"
install "$HERE/image/usr/bin/stentor" "$HERE/stentor-container" /usr/bin/

# alone START [COMMANDS]: starts a server in a new folder, and runs the commands there.
alone() {
    local folder server
    folder=$(mktemp -d)
    (cd "$folder" && exec bash -ex -c "$1") &
    server=$!
    until (cd "$folder" && stentor status); do
        kill -0 $server
        sleep 0.2
    done
    (cd "$folder" && bash -ex -c "${2-}" && stentor stop)
    wait $server
}

step "try.md: the program alone"
commands=$(fenced sh try.md "Install only the program")
# This world's sudo types the passwords.
alone "$(sed -n '/^stentor init/,/ serve$/p' <<<"$commands")" "$(sed '1,/ serve$/d; s/^/sudo /' <<<"$commands")" >said
grep '^http://127.0.0.1:5281/console/login/' said

step "What the Dockerfile does, without an engine for containers"
image() {
    sed '1,/^FROM debian/d' "$HERE/Dockerfile" | sed -n "s/^$1 //p"
}
image RUN | grep -v apt-get >build.sh
rm -rf /var/backups/stentor
bash -ex build.sh
export "$(image ENV)" STENTOR_DOMAIN=example.org
inside() {
    runuser -u "$(image USER)" -- "$@"
}
start() {
    inside "$(image ENTRYPOINT | tr -d '[]"')" &
    container=$!
    until inside $(image HEALTHCHECK | sed 's/.*CMD//' | tr -d '[],"'); do
        kill -0 $container
        sleep 0.2
    done
}
start
echo secret | inside stentor user create juliet@example.org --password-stdin
inside stentor stop
wait $container
start
inside stentor user show juliet@example.org
until inside stentor --json backups list | grep '"is_scheduled": *true'; do sleep 0.2; done
inside stentor backups create
backup=$(inside stentor backups list | awk 'NR == 2 { print $NF }')
inside stentor user delete --yes juliet@example.org
inside stentor stop
wait $container
fenced console container.md "Restore a nightly backup" |
    sed -n "s|/var/backups/stentor/.*|$backup|; s/^\$ docker compose run --rm --entrypoint \([a-z]*\) server/\1/p" >restore.sh
grep -c . restore.sh
inside bash -ex restore.sh
start
inside stentor user show juliet@example.org
inside stentor stop
wait $container
rm /var/lib/stentor/stentor.toml
fails inside stentor-container >refused 2>&1
grep 'is it the right volume?' refused

step "What compose.cluster.yaml does"
python3 "$HERE/compose.py"
step "done"
