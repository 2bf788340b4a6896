"""Stentor, as one server or as a cluster, and Prosody."""

import json
import signal
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from network import ADDRESSES, CLIENT_PORT, DOMAIN, OTHER_ADDRESS, OTHER_DOMAIN, SERVER_PORT, is_listening
from system import Home, until

PASSWORD = "a-plague-on-both-your-houses"
WEB_PORT = 5443
SETTINGS = """
data = "data"

[[host]]
domain = "{domain}"
certificate = "../{domain}.pem"
key = "../{domain}.key"

[listen]
c2s = ["{address}:{client_port}"]
c2s_tls = []

[federation]
listen = ["{address}:{server_port}"]
listen_tls = []
authorities = ["../ca.pem"]
private_addresses = true

[web]
listen = ["{address}:{web_port}"]
public_url = "https://{web_address}:{web_port}"
uploads = "../../uploads"
{chat}

[admin]
undo_delete_days = 30

# The apps share one address, and two cores.
[limits]
handshake_seconds_max = 60
login_seconds_max = 180
"""
MEMBER_SETTINGS = """
[store]
engine = "postgres"
url = "postgresql://stentor@127.0.0.1:{port}/postgres"
password_file = "../database.password"
tls = "off"

[cluster]
id = "story"
name = "{name}"
link = "{address}:5280"
gossip = "{address}:5280"
authority = "../trust/authority.crt"
certificate = "../trust/{name}.crt"
key = "../trust/{name}.key"
gossip_keys = "../trust/gossip.keys"
"""
PROSODY_SETTINGS = """
data_path = "{home}"
log = {{ debug = "{home}/prosody.log" }}
interfaces = {{ "{address}" }}
certificates = "{home}"
ssl = {{ certificate = "{home}/own.pem"; key = "{home}/own.key"; cafile = "{home}/ca.pem" }}
use_ipv6 = false
groups_file = "{home}/groups"
authentication = "internal_hashed"
modules_enabled = {{
    "blocklist"; "bookmarks"; "carbons"; "disco"; "groups"; "mam"; "pep"; "ping"; "private"; "roster"; "saslauth";
    "smacks"; "tls"; "vcard4"; "vcard_legacy";
}}
VirtualHost "{domain}"
Component "rooms.{domain}" "muc"
    modules_enabled = {{ "muc_mam" }}
    muc_room_default_persistent = true
    muc_room_locking = false
"""


class StentorProcess:
    """One server, or one member of a cluster."""

    def __init__(self, program, folder, address, chat, more=""):
        self.folder = folder
        self.address = address
        self.command = [program, f"--config={folder}/stentor.toml"]
        folder.mkdir()
        ports = {"client_port": CLIENT_PORT, "server_port": SERVER_PORT, "web_port": WEB_PORT}
        chat = f'chat = "{chat}"' if chat else ""
        settings = SETTINGS.format(domain=DOMAIN, address=address, web_address=ADDRESSES[0], chat=chat, **ports)
        (folder / "stentor.toml").write_text(settings + more)

    def start(self):
        with (self.folder / "stentor.log").open("a") as log:
            self.process = subprocess.Popen([*self.command, "serve"], stdin=subprocess.DEVNULL, stderr=log)
        until(f"the server at {self.address}", self.is_ready)

    def is_ready(self):
        if self.process.poll() is not None:
            raise RuntimeError((self.folder / "stentor.log").read_text())
        status = subprocess.run([*self.command, "user", "list"], capture_output=True)
        return status.returncode == 0 and is_listening(self.address, CLIENT_PORT)

    def stop(self, how):
        self.process.send_signal(how)
        self.process.wait()


class Stentor:
    """The organisation's server."""

    domain = DOMAIN
    url = f"https://{ADDRESSES[0]}:{WEB_PORT}"

    def __init__(self, program, folder, chat, is_cluster, settings=""):
        self.members = [StentorProcess(program, folder / "a", ADDRESSES[0], chat, settings)] if not is_cluster else []
        if is_cluster:
            script = Path(__file__).resolve().parents[2] / "scripts/lib/postgres.sh"
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
            self.database = subprocess.Popen([script, "start", folder / "postgres"], **pipes)
            url = urlsplit(self.database.stdout.readline().strip())
            (folder / "database.password").touch(mode=0o600)
            (folder / "database.password").write_text(url.password)
            names = dict(zip("abc", ADDRESSES, strict=True))
            init = [program, "cluster", "init", folder / "trust", *(f"--member={name}" for name in names)]
            subprocess.run(init, check=True, capture_output=True)
            for name, address in names.items():
                more = settings + MEMBER_SETTINGS.format(port=url.port, name=name, address=address)
                self.members.append(StentorProcess(program, folder / name, address, chat, more))
        for member in self.members:
            member.start()

    def run(self, *words, input=""):
        """Runs a command as the administrator. Returns its result."""
        command = [*self.members[0].command, *words, "--json"]
        result = subprocess.run(command, input=input, capture_output=True, text=True)
        if result.returncode:
            raise RuntimeError(f"{words}: {result.stdout}{result.stderr}")
        return json.loads(result.stdout)

    def add_user(self, jid):
        self.run("user", "create", jid, "--password-stdin", input=PASSWORD)

    def connected_count(self):
        return sum(bool(session.get("peer")) for session in self.run("session", "list"))

    def restart(self, how=signal.SIGTERM):
        """Ends each member in turn with this signal, and starts it again."""
        for member in self.members:
            member.stop(how)
            member.start()


class Prosody:
    domain = OTHER_DOMAIN

    def __init__(self, folder, contacts=()):
        """`contacts` has the usernames and names of people who are on each other's rosters."""
        self.home = Home(folder / "prosody", folder / "ca.pem")
        self.home.write("groups", "[All]\n" + "".join(f"{user}@{OTHER_DOMAIN}={name}\n" for user, name in contacts))
        for suffix in ("pem", "key"):
            self.home.write(f"own.{suffix}", (folder / f"{OTHER_DOMAIN}.{suffix}").read_text())
        settings = PROSODY_SETTINGS.format(home=self.home.path, address=OTHER_ADDRESS, domain=OTHER_DOMAIN)
        self.config = ["--config", self.home.write("prosody.cfg.lua", settings)]
        self.home.start("prosody", *self.config, "-F", stdout=subprocess.DEVNULL)
        until("Prosody", lambda: is_listening(OTHER_ADDRESS, CLIENT_PORT))

    def add_user(self, jid):
        self.home.run("prosodyctl", *self.config, "register", *jid.split("@"), PASSWORD)
