# shellcheck shell=bash
# docs/migrate.md, with Debian's Prosody on the same machine. To be sourced by newcomer.sh while Stentor has its temporary ports.
# The client is Debian's slixmpp 1.8, whose SCRAM fails at a server that offers channel binding. So it needs PLAIN.

step "Tybalt has an account and a file at Prosody"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /etc/prosody/old.key -out old.pem -days 2 \
    -subj /CN=example.org -addext subjectAltName=DNS:example.org,DNS:share.example.org 2>/dev/null
cp old.pem /etc/prosody/
chown prosody /etc/prosody/old.*
trust old
cat >/etc/prosody/prosody.cfg.lua <<'LUA'
pidfile = "/run/prosody/prosody.pid"
modules_enabled = { "disco"; "mam"; "roster"; "saslauth"; "tls" }
modules_disabled = { "s2s" }
authentication = "internal_hashed"
c2s_direct_tls_ports = { 5223 }
ssl = { certificate = "/etc/prosody/old.pem"; key = "/etc/prosody/old.key" }
c2s_direct_tls_ssl = ssl
https_ssl = ssl
VirtualHost "example.org"
Component "share.example.org" "http_file_share"
LUA
prosodyctl register tybalt example.org "secret of tybalt@example.org"
systemctl start prosody
eventually openssl s_client -connect share.example.org:5281
link=$(chat share)
chat fetch "$link"

cp /etc/stentor/stentor.toml unmoved.toml
step "migrate.md: the dry run prints the address of the old links"
stentor import --dry-run /var/lib/prosody | tee planned
grep --fixed-strings 'begin with https://share.example.org:5281.' planned
configure migrate.md "Run the import, step by step"
systemctl restart stentor
follow migrate.md "Run the import, step by step"
systemctl stop prosody
# From here on, only Stentor's own certificate is trusted.
rm /usr/local/share/ca-certificates/old.crt
update-ca-certificates --fresh >/dev/null
follow migrate.md "Take over the ports"
configure migrate.md "Import old uploaded files"
follow migrate.md "Import old uploaded files"
eventually openssl s_client -connect share.example.org:5281 -verify_hostname share.example.org -verify_return_error
chat fetch "$link" | grep --line-regexp PLAIN

cp unmoved.toml /etc/stentor/stentor.toml
systemctl restart stentor
