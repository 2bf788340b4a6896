"""The servers on which sessions are played. All have the same services, and rooms and nodes begin alike."""

import contextlib
import http.server
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

from player import ACCOUNTS_PER_PLAY, COMPONENT_SECRET

# isort: split
import clusters
import pairs
import servers
from bench import Bench
from deployment import wait_for
from servers import DOMAIN

# A play with a component needs one of these domains for itself.
COMPONENTS = [f"bridge{number}.example" for number in range(16)]
# Each hook asks a web service, so each stanza that it sees has to wait.
SCRIPT = """
namespaces = { "urn:example:script" }
function sent(message) ask("check", {}) end
function received(stanza) ask("check", {}) end
function room_enter(it) ask("check", {}) end
function room_message(message) ask("check", {}) end
function request(iq)
    if iq.type == "set" then
        ask("check", {})
        set("value", iq.payload.text)
    end
    return { result = `<value xmlns='urn:example:script'>{get("value") or ""}</value>` }
end
"""
# Prosody lets only its administrators create nodes, and makes them owners of all nodes.
PROSODY_NODE_CREATION = """
module:depends("pubsub").service.config.get_affiliation = function(_, _, action)
    return action == "create" and "owner" or nil
end
"""


class Stentor(servers.Stentor):
    keep = archive = "true"
    # On a busy machine, a client's thread can wait for the CPU for longer than the default timeouts allow.
    limits = "handshake_seconds_max = 60\nlogin_seconds_max = 180"

    def command(self) -> list[str]:
        """The server ends with the test, even if that is killed."""
        return ["setpriv", "--pdeathsig", "KILL", "--", *super().command()]

    def environment(self) -> dict[str, str]:
        """Stanzas cross threads also on a small machine."""
        return {"STENTOR__RUNTIME__THREADS": "3"}

    def rows(self, count: int, credentials: str, _contact: str) -> Iterator[str]:
        return (self.record(f"load{number}", "account", "credentials", credentials) for number in range(count))

    def backup_version(self) -> int:
        """The store begins at the previous format level."""
        return int(super().backup_version()) - 1

    def finish_upgrade(self) -> None:
        finish = [self.options.stentor, f"--config={self.folder}/stentor.toml", "cluster", "upgrade", "finish"]
        wait_for("the format level", lambda: subprocess.run(finish, capture_output=True).returncode == 0)


class StentorWithSpaces(Stentor):
    def configure(self) -> None:
        super().configure()
        file = self.folder / "stentor.toml"
        services = 'pubsub_domain = ["pubsub.{domain}", "spaces.{domain}", "comments.{domain}"]'
        file.write_text(file.read_text().replace("[[host]]", f"[[host]]\n{services}"))


class StentorWithComponents(Stentor):
    def configure(self) -> None:
        super().configure()
        self.component_port = servers.free_port()
        secret = self.folder / "component.secret"
        secret.touch(0o600)
        secret.write_text(COMPONENT_SECRET)
        secrets = ", ".join(f'"{domain}" = "{secret}"' for domain in COMPONENTS)
        with (self.folder / "stentor.toml").open("a") as file:
            file.write(f'\n[components]\nlisten = ["127.0.0.1:{self.component_port}"]\nsecrets = {{ {secrets} }}\n')


class StentorPair(Stentor, pairs.StentorPair):
    name = "Stentor"


class StentorMember(StentorWithComponents, clusters.StentorMember):
    pass


class StentorCluster(clusters.StentorCluster):
    keep = "true"
    member_kind = StentorMember


class Ejabberd(servers.Ejabberd):
    has_rosters = False
    modules = f"""  mod_blocking: {{}}
  mod_caps: {{}}
  mod_mam: {{default: always}}
  mod_muc:
    host: rooms.{DOMAIN}
    default_room_options: {{mam: true, persistent: true, allow_change_subj: false, moderated: false}}
  mod_privacy: {{}}
  mod_private: {{}}
  mod_pubsub:
    hosts: [pubsub.{DOMAIN}, spaces.{DOMAIN}, comments.{DOMAIN}]
    access_createnode: all
    plugins: [flat, pep]
  mod_push: {{}}
  mod_vcard: {{}}
"""


class Prosody(servers.Prosody):
    modules = '"blocklist"; "bookmarks"; "mam"; "pep"; "private"; "vcard4"; "vcard_legacy";'
    settings = """modules_disabled = { "s2s" }
plugin_paths = { "@DATA@" }
default_storage = "memory"
storage = { accounts = "internal" }
"""
    components = f"""Component "rooms.{DOMAIN}" "muc"
    modules_enabled = {{ "muc_mam" }}
    muc_room_default_persistent = true
    muc_room_default_public = true
    muc_room_cache_size = 1000
    muc_tombstones = false
Component "pubsub.{DOMAIN}" "pubsub"
    modules_enabled = {{ "node_creation" }}
"""

    def configure(self) -> None:
        super().configure()
        (self.folder / "mod_node_creation.lua").write_text(PROSODY_NODE_CREATION)


class WebService(http.server.BaseHTTPRequestHandler):
    """Allows everything."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}")


def with_script(bench: Bench, ending: contextlib.ExitStack) -> type[Stentor]:
    service = ending.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), WebService))
    threading.Thread(target=service.serve_forever, daemon=True).start()
    ending.callback(service.shutdown)
    file = bench.place() / "check.luau"
    file.write_text(SCRIPT)

    class StentorWithScript(Stentor):
        more = (f'[[script]]\nname = "check"\nfile = "{file}"\n'
                f'services = {{ check = "http://127.0.0.1:{service.server_port}/" }}')

    return StentorWithScript


@contextlib.contextmanager
def running(setup: str, plays: int, program: str | None = None, is_finished: bool = True) -> Iterator[list[Any]]:
    """Runs a server with the accounts for this many plays. Yields the members at which clients can log in.

    Unless `is_finished`, Stentor stays at the previous format level.
    """
    with contextlib.ExitStack() as ending:
        bench = Bench(ending)
        kinds = {"server": Stentor, "spaces": StentorWithSpaces, "cluster": StentorCluster,
                 "components": StentorWithComponents, "pair": StentorPair, "ejabberd": Ejabberd, "Prosody": Prosody}
        kind = with_script(bench, ending) if setup == "script" else kinds[setup]
        server = bench.server(kind, plays * ACCOUNTS_PER_PLAY, ending, program and bench.copy(program))
        ending.enter_context(server.running())
        members = server.members if setup == "cluster" else [server]
        if is_finished and isinstance(members[0], Stentor):
            members[0].finish_upgrade()
        yield members
