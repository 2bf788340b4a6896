# What the internet is to a new server, inside of a system that has only loopback: the addresses of docs/install.md, its
# DNS records, and a certificate authority that issues by ACME as Let's Encrypt does. To be sourced there as root.

export DEBIAN_FRONTEND=noninteractive
mkdir -p /run/world && cd /run/world

# fenced KIND PAGE [HEADING]: what stands in the page's blocks of this kind, in all of it or below one heading.
fenced() {
    awk -v kind="$1" -v heading="${3-}" '
        /^## / { here = heading == "" || $0 == "## " heading }
        /^ *```/ { sub(/^ */, ""); inside = $0 ~ "^```" kind "$" && here; next }
        inside' "$HERE/$2"
}

# configure PAGE HEADING: puts the settings below the heading into the package's configuration. A `toml` block is pasted at
# the end. An `ini` block has sections that the file already has, so its settings go below the existing headers,
# in place of those of the same name.
configure() {
    local file=/etc/stentor/stentor.toml header line
    [ -n "$(fenced '(toml|ini)' "$1" "$2")" ] || { echo "$1 has no settings below \"$2\""; exit 1; }
    fenced toml "$1" "$2" >>$file
    fenced ini "$1" "$2" | while read -r line; do
        case $line in
            "["*) header=$(grep --line-number --line-regexp --fixed-strings --max-count 1 "$line" $file | cut -d: -f1) ;;
            ?*)
                sed -i "$((header + 1)),/^\[/ { /^${line%% *} *=/d }" $file
                sed -i "${header}a $line" $file
                ;;
        esac
    done
}

# eventually COMMAND...: repeats the command until it succeeds, for up to a minute.
eventually() {
    for _ in $(seq 300); do
        ! "$@" >/dev/null 2>&1 || return 0
        sleep 0.2
    done
    "$@"
}

# fails COMMAND...: true if the command fails. `set -e` ignores a bare `! COMMAND`.
fails() {
    ! "$@"
}

# prints PATTERN COMMAND...: true if the command prints the pattern, whatever its exit code. Otherwise shows its output.
prints() {
    "${@:2}" >printed 2>&1 || true
    grep -- "$1" printed || { cat printed; false; }
}

# The one thing that a command of the page asks for is a password. The authority is that of this world.
cat >/usr/local/bin/sudo <<'SUDO'
#!/bin/sh
case "$*" in
    "stentor user create "*) echo "secret of $4" | "$@" --password-stdin ;;
    "stentor setup "*) exec "$@" --directory https://127.0.0.1:14000/dir ;;
    *) exec "$@" ;;
esac
SUDO
chmod +x /usr/local/bin/sudo

# What apt asks a person.
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/yes

ip address add 192.0.2.10/32 dev lo
ip address add 2001:db8::10/128 dev lo 2>/dev/null || true

{
    echo '$ORIGIN org.'
    echo '$TTL 60'
    echo 'example SOA example hostmaster 1 60 60 60 60'
    echo 'example NS example'
    fenced zone install.md
    fenced zone migrate.md | sed 's/^ *//'
} >example.zone
cat >nsd.conf <<NSD
server:
    ip-address: 127.0.0.1
    zonesdir: "$PWD"
    database: ""
    pidfile: "$PWD/nsd.pid"
    xfrdfile: "$PWD/xfrd"
    zonelistfile: "$PWD/zones"
zone:
    name: example.org
    zonefile: example.zone
NSD
nsd -c "$PWD/nsd.conf"
echo 'nameserver 127.0.0.1' >/etc/resolv.conf

# trust NAME: has the system trust the authority in NAME.pem.
trust() {
    cp "$1.pem" "/usr/local/share/ca-certificates/$1.crt"
    update-ca-certificates >/dev/null
}

# The authority's own HTTPS, and then the certificates that it issues.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout acme.key -out acme.pem -days 2 \
    -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2>/dev/null
trust acme
cat >pebble.json <<PEBBLE
{ "pebble": {
    "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
    "certificate": "$PWD/acme.pem", "privateKey": "$PWD/acme.key",
    "httpPort": 80, "tlsPort": 443, "ocspResponderURL": "", "certificateValidityPeriod": 864000
} }
PEBBLE
PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json >pebble.log 2>&1 &
fetch_root() {
    python3 -c "import ssl, sys, urllib.request as r
context = ssl.create_default_context()
sys.stdout.write(r.urlopen('https://127.0.0.1:15000/roots/0', context=context).read().decode())" 2>fetch.log >issued.pem
}
for _ in $(seq 100); do
    ! fetch_root || break
    sleep 0.1
done
[ -s issued.pem ] || { cat fetch.log pebble.log; exit 1; }
trust issued

# What certbot asks a person, and whose certificates it gets.
cat >>/etc/letsencrypt/cli.ini <<CERTBOT
server = https://127.0.0.1:14000/dir
agree-tos = true
register-unsafely-without-email = true
non-interactive = true
CERTBOT
