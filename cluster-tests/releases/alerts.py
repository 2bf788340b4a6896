"""Each subject of a warning in `status`, and the operations of a cluster. A new subject needs a step here."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

from harness import DOMAIN, PASSWORD, Person, Server, client
from result_warnings import LARGE_GROUP
from session import TIMEOUT_SECONDS, Session
from tour import CLOSED, LDAP_HOST, PUSH_DEVICE, Tour, at, wait

UPLOAD_BYTES = 1_000_000
BROKEN_PARTS = f"""
{LDAP_HOST}
[backups]
folder = "backups"
reserve_bytes = 1_000_000_000_000_000

[web]
disk_reserve_bytes = 0
uploads_bytes_max = {UPLOAD_BYTES}

[components]
listen = ["127.0.0.1:5347"]
secrets = {{ "irc.{DOMAIN}" = "jwt.secret" }}

[[webhook]]
name = "backend"
url = "http://{CLOSED}/"
secret_file = "webhook.secret"

[[script]]
name = "rule"
file = "rule.luau"

[[block_list]]
name = "missing"
service = "pubsub.{DOMAIN}"
node = "missing"
"""
STORE = """
[store]
engine = "postgres"
url = "postgresql://stentor@127.0.0.1:5432/postgres"
tls = "off"
"""
# Longer than a write may take without a warning.
STALL_SECONDS = 1.5
STALL_INTERVAL_SECONDS = 15
# PostgreSQL does not run as the namespace's root.
AS_USER = ["unshare", "--user", "--map-user=1", "--map-group=1"]


def try_login(domain: str) -> None:
    connection = socket.create_connection(("127.0.0.1", Server.tls_port), TIMEOUT_SECONDS)
    stream = client.Stream(client.tls_context().wrap_socket(connection, server_hostname=domain))
    with stream.connection:
        stream.open("jabber:client", domain)
        stream.read()
        message = client.in_base64(f"\0peter\0{PASSWORD}".encode())
        stream.send(f"<auth {client.SASL} mechanism='PLAIN'>{message}</auth>")
        stream.read()


def play_single(session: Session) -> None:
    Path("rule.luau").write_text('written_for = "0.3"\nfunction room_enter() error("broken") end\n')
    tour = Tour(session, BROKEN_PARTS, LIMITS__OFFLINE_MESSAGES_MAX="1")
    # A reload makes some parts forget their failures, so it comes first.
    with Path("stentor.toml").open("a") as file:
        file.write("\n[runtime]\nthreads = 3\n")
    tour.server.must("reload")
    tour.server.add_accounts("juliet", "romeo", "nurse")
    juliet = Person(tour.server, "juliet")
    tour.upload(juliet, bytes(UPLOAD_BYTES))
    juliet.enter(f"ball@rooms.{DOMAIN}", "Juliet")
    for text in ["One", "Two"]:
        tour.do("message.send", from_=at("nurse"), to=at("romeo"), text=text)
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
    juliet.result("type='set'", f"<block xmlns='urn:xmpp:blocking'><item jid='{at('nurse')}'>{report}</item></block>")
    for name in ["juliet", "romeo", "nurse"]:
        tour.do("push.register", jid=at(name), **PUSH_DEVICE)
        tour.do("push.test", jid=at(name))
    try_login("staff.example")
    tour.server.respond("ldap.sync", {"domain": "staff.example"})
    rows = "".join(f"guest{number},Guests\n" for number in range(LARGE_GROUP))
    tour.do("user.bulk", host="staff.example", file=f"Username,Groups\n{rows}")
    for subject in ["certificate", "disk", "backup", "component", "queue", "webhook", "directory", "group", "provider",
                    "report", "settings", "script", "push", "block-list", "job"]:
        tour.alert(subject)
    tour.step("component.list")


def start_database() -> int:
    """Returns the id of its main process."""
    debian = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    programs = Path(shutil.which("initdb") or debian[-1]).resolve().parent
    subprocess.run([*AS_USER, programs / "initdb", "--no-sync", "--username=stentor", "--auth=trust", "--locale=C",
                    "--encoding=UTF8", "database"], check=True, capture_output=True)
    subprocess.run([*AS_USER, programs / "pg_ctl", "--pgdata=database", "--log=database.log", "--wait",
                    "--options=-c unix_socket_directories= -c shared_buffers=16MB", "start"],
                   check=True, stdout=subprocess.DEVNULL)
    return int(Path("database/postmaster.pid").read_text().split()[0])


def member_settings(name: str, port: int) -> str:
    return f"""{STORE}
[cluster]
id = "example"
name = "{name}"
link = "127.0.0.1:{port}"
gossip = "127.0.0.1:{port}"
authority = "cluster/authority.crt"
certificate = "cluster/{name}.crt"
key = "cluster/{name}.key"
gossip_keys = "cluster/gossip.keys"
"""


def start_member(tour: Tour, name: str, number: int) -> subprocess.Popen[bytes]:
    """Starts a further member, with its own ports and without an API."""
    Path(f"{name}.toml").write_text(f"""data = "data-{name}"
[listen]
c2s = ["127.0.0.1:{6000 + number}"]
c2s_tls = []

[federation]
listen = []
listen_tls = []

[web]
listen = []

[tls]
secret_file = "tls.secret"

[[host]]
domain = "{DOMAIN}"
certificate = "certificates/{DOMAIN}.crt"
key = "certificates/{DOMAIN}.key"
{member_settings(name, 7000 + number)}""")
    with Path(f"{name}.log").open("w") as log:
        process = subprocess.Popen([tour.server.program, "serve", "--config", f"{name}.toml"], stderr=log)
    wait(f"the member {name}", lambda: any(member["name"] == name and member["state"] == "serving"
                                           for member in tour.do("overview")["members"]))
    return process


def play_cluster(session: Session) -> None:
    start_database()
    subprocess.run([session.program, "cluster", "init", "cluster", "--member", "a", "--member", "b"], check=True,
                   capture_output=True)
    tour = Tour(session, member_settings("a", 7000))
    other = start_member(tour, "b", 1)
    for name in ["cluster.status", "cluster.members", "cluster.members.page", "cluster.slots", "cluster.slots.page"]:
        tour.step(name)
    tour.step("cluster.locate", jid=at("juliet"))
    other.kill()
    tour.alert("member")
    tour.step("cluster.dismiss", name="b")
    tour.step("cluster.drain")


def play_slow_database(session: Session) -> None:
    database = start_database()
    tour = Tour(session, STORE)
    # The first call starts the history, with which the server compares its counters.
    tour.do("overview")
    wait("a sample", lambda: tour.do("overview")["history"])

    def send(number: int) -> None:
        for process in Path(f"/proc/{database}/task/{database}/children").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(process), number)

    def stall() -> None:
        """On a busy machine, a write can miss a stall. So there are several."""
        while True:
            send(signal.SIGSTOP)
            threading.Timer(STALL_SECONDS, send, [signal.SIGCONT]).start()
            juliet.write(at("romeo"), "Hello")
            time.sleep(STALL_INTERVAL_SECONDS)

    tour.server.add_accounts("juliet", "romeo")
    juliet = Person(tour.server, "juliet")
    threading.Thread(target=stall, daemon=True).start()
    tour.alert("database")
