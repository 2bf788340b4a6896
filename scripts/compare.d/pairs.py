"""Two servers of a kind for scripts/compare, each with a domain, of which one sends to the other."""

import contextlib
import subprocess
import sys
import time

from servers import DOMAIN, Prosody, Stentor, free_port

THEIRS = "peer.example"
# A domain whose server does not listen.
DOWN = "down.example"


def openssl(*arguments):
    subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True)


def authority(folder):
    """A certificate authority, which both servers trust, and a certificate for each domain."""
    folder.mkdir()
    curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    trusted, key = folder / "authority.pem", folder / "authority.key"
    openssl("req", "-x509", *curve, "-days", 30, "-subj", "/CN=compare", "-keyout", key, "-out", trusted,
            "-addext", "keyUsage=critical,keyCertSign")
    for domain in [DOMAIN, THEIRS]:
        request, names = folder / f"{domain}.csr", folder / f"{domain}.names"
        names.write_text(f"subjectAltName=DNS:{domain},DNS:*.{domain}\nextendedKeyUsage=serverAuth,clientAuth\n")
        openssl("req", *curve, "-subj", f"/CN={domain}", "-keyout", folder / f"{domain}.key", "-out", request)
        openssl("x509", "-req", "-in", request, "-CA", trusted, "-CAkey", key, "-CAcreateserial", "-days", 30,
                "-extfile", names, "-out", folder / f"{domain}.pem")
    return trusted


class Pair:
    """The server that sends, and its peer. CPU is that of the first."""

    def __init__(self, folder, certificate, key, options, peer=None):
        self.servers_port, self.peer = free_port(), peer
        if peer:
            self.trusted, self.domain = peer.trusted, THEIRS
        else:
            certificates = folder.with_name(f"{folder.name}-certificates")
            self.trusted = authority(certificates)
            certificate, key = certificates / f"{DOMAIN}.pem", certificates / f"{DOMAIN}.key"
        super().__init__(folder, certificate, key, options)
        self.authority = self.folder / "authority.pem"
        self.authority.write_bytes(self.trusted.read_bytes())
        if not peer:
            pair = [self.trusted.with_name(f"{THEIRS}.{kind}") for kind in ["pem", "key"]]
            self.peer = type(self)(folder.with_name(f"{folder.name}-peer"), *pair, options, peer=self)

    def configure(self):
        super().configure()
        if self.domain == DOMAIN:
            self.peer.configure()

    def add_accounts(self, count):
        super().add_accounts(count)
        if self.domain == DOMAIN:
            self.peer.add_accounts(count)

    @contextlib.contextmanager
    def running(self, *arguments):
        with contextlib.ExitStack() as running:
            if self.domain == DOMAIN:
                running.enter_context(self.peer.running(*arguments))
            running.enter_context(super().running(*arguments))
            yield

    def load(self, scenario, *arguments):
        if "--to-domain" in arguments:
            arguments = [*arguments, "--to-connect", self.peer.addresses()[0]]
        return super().load(scenario, *arguments)


class StentorPair(Pair, Stentor):
    name = "Stentor to Stentor"

    def configure(self):
        routes = ", ".join(f'"{service}{self.peer.domain}" = "127.0.0.1:{self.peer.servers_port}"'
                           for service in ["", "rooms.", "pubsub."])
        self.federation = (
            f'listen = ["127.0.0.1:{self.servers_port}"]\nlisten_tls = []\nauthorities = ["{self.authority}"]\n'
            f"private_addresses = true\nbytes_per_second_max = 1_000_000_000\n"
            f"servers = {{ {routes} }}"
        )
        super().configure()


class ProsodyPair(Pair, Prosody):
    """The servers find each other by a DNS server of their own."""

    name = "Prosody to Prosody"
    packages = ["prosody", "lua-unbound", "dnsmasq-base"]

    def __init__(self, *arguments, peer=None):
        self.dns_port = peer.dns_port if peer else free_port()
        super().__init__(*arguments, peer=peer)

    def configure(self):
        self.settings = f"""s2s_ports = {{ {self.servers_port} }}
s2s_direct_tls_ports = {{ }}
s2s_secure_auth = true
s2s_ssl = {{ cafile = "{self.authority}"; certificate = "@CERTIFICATE@"; key = "@KEY@" }}
unbound = {{ resolvconf = false; forward = "127.0.0.1@{self.dns_port}" }}
"""
        super().configure()

    @contextlib.contextmanager
    def running(self, *arguments):
        if self.domain != DOMAIN:
            with super().running(*arguments):
                yield
            return
        lines = [f"port={self.dns_port}", "listen-address=127.0.0.1", "bind-interfaces", "no-resolv", "no-hosts",
                 "keep-in-foreground", f"pid-file={self.folder}/dns.pid"]
        for server in [self, self.peer]:
            lines += [f"host-record=xmpp.{server.domain},127.0.0.1",
                      f"srv-host=_xmpp-server._tcp.{server.domain},xmpp.{server.domain},{server.servers_port},0,5"]
        file = self.folder / "dns.conf"
        file.write_text("\n".join(lines) + "\n")
        names = subprocess.Popen(["dnsmasq", "--conf-file=" + str(file)], stdin=subprocess.DEVNULL)
        try:
            time.sleep(0.2)
            if names.poll() is not None:
                sys.exit("dnsmasq does not start")
            with super().running(*arguments):
                yield
        finally:
            names.terminate()
            names.wait()


class StentorWaiting(Stentor):
    """A server that has messages for another one, which is down."""

    name = "Stentor, kept"
    keep, is_compared = "true", False

    def configure(self):
        self.federation = ("listen = []\nlisten_tls = []\nprivate_addresses = true\n"
                           f'servers = {{ "{DOWN}" = "127.0.0.1:{free_port()}" }}')
        super().configure()
