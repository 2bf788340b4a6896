"""Two federated servers of any kind, and a link between them that can break. No server asks DNS for the other."""

import contextlib
import shutil
import socket
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import setups
from stories import Side

# isort: split
import pairs
import servers
from bench import Bench
from deployment import wait_for

DOMAINS = {Side.NEAR: servers.DOMAIN, Side.FAR: pairs.THEIRS}
# It only catches a hang. ejabberd takes half a minute on a busy machine.
EJABBERD_START_SECONDS = 300
# The messages that the rooms of the peers send to a new occupant. With so few, a short outage leaves a gap.
HISTORY_LENGTH = 2
# Prosody's rooms whose names begin like this assign nicknames, as gateways do (XEP-0045 7.2.2).
GATEWAY_PREFIX, ASSIGNED_SUFFIX = "gateway", "_assigned"
PROSODY_NICKNAMES = f"""
module:hook("muc-occupant-pre-join", function(event)
    if event.room.jid:find("^{GATEWAY_PREFIX}") and not event.occupant.nick:find("{ASSIGNED_SUFFIX}$") then
        event.occupant.nick = event.occupant.nick .. "{ASSIGNED_SUFFIX}"
    end
end, 100)
"""
PROSODY_ROUTE = """
module:set_global()
local port = module:get_option_number("route_port")
require("net.resolvers.service").new = function(_, service, _, extra)
    local targets = service == "xmpp-server" and { { "tcp4", "127.0.0.1", port, extra } } or {}
    return require("net.resolvers.manual").new(targets)
end
"""


class Link:
    """Passes connections on to a port. While it is down, it closes them."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.lock = threading.Lock()
        self.target: int | None = None
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            incoming = self.listener.accept()[0]
            with self.lock:
                try:
                    self.connect(incoming)
                except OSError:
                    incoming.close()

    def connect(self, incoming: socket.socket) -> None:
        if self.target is None:
            raise ConnectionRefusedError
        outgoing = socket.create_connection(("127.0.0.1", self.target))
        self.sockets += [incoming, outgoing]
        for source, sink in [(incoming, outgoing), (outgoing, incoming)]:
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.copy, args=(source, sink), daemon=True).start()

    @staticmethod
    def copy(source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)

    def lead_to(self, target: int | None) -> None:
        """Ends all connections. Later ones go to this port, or nowhere."""
        with self.lock:
            self.target = target
            for connection in self.sockets:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
            self.sockets.clear()


class LinkedServer(servers.Server):  # type: ignore[misc]
    """A server that accepts other servers at `servers_port`, and reaches the other one through `link`."""

    def __init__(self, folder: Path, authority: Path, side: Side, options: Any) -> None:
        self.domain = DOMAINS[side]
        super().__init__(folder, *(authority.with_name(f"{self.domain}.{kind}") for kind in ["pem", "key"]), options)
        other = next(domain for domain in DOMAINS.values() if domain != self.domain)
        self.remote_domains = [other, f"rooms.{other}"]
        self.authority = shutil.copy(authority, folder)
        self.servers_port, self.link = servers.free_port(), Link()

    def awaited_ports(self) -> list[int]:
        return [self.tls_port, self.servers_port]

    def launch(self) -> None:
        self.start()
        self.wait_until_ready()

    def crash(self) -> None:
        self.kill()
        self.stop()

    def reconnect(self) -> None:
        """Ends the server's pause between two attempts to connect, if it makes long ones."""


class Stentor(LinkedServer, setups.Stentor):
    # An app reads only while its story acts, so it can leave the server's ping unanswered for minutes.
    limits = setups.Stentor.limits + "\nidle_seconds = 86_400"

    def configure(self) -> None:
        routes = ", ".join(f'"{domain}" = "127.0.0.1:{self.link.port}"' for domain in self.remote_domains)
        self.federation = (f'listen = ["127.0.0.1:{self.servers_port}"]\nlisten_tls = []\n'
                           f'authorities = ["{self.authority}"]\nbytes_per_second_max = 1_000_000_000\n'
                           f"servers = {{ {routes} }}")
        super().configure()
        file = self.folder / "stentor.toml"
        file.write_text(file.read_text().replace("[[host]]", '[[host]]\nroom_creators = "anybody"'))

    def launch(self) -> None:
        super().launch()
        self.finish_upgrade()

    def reconnect(self) -> None:
        for domain in self.remote_domains:
            command = [self.options.stentor, f"--config={self.folder}/stentor.toml", "s2s", "connect", domain]
            subprocess.run(command, capture_output=True, check=False)


class Prosody(LinkedServer, servers.Prosody):  # type: ignore[misc]
    modules = '"pep"; "route";'
    components = f"""Component "rooms.@DOMAIN@" "muc"
    modules_enabled = {{ "muc_mam", "nicknames" }}
    muc_room_cache_size = 10000
    muc_tombstones = false
    max_history_messages = {HISTORY_LENGTH}
    max_archive_query_results = 250
"""

    def configure(self) -> None:
        self.settings = f"""plugin_paths = {{ "@DATA@" }}
route_port = {self.link.port}
s2s_ports = {{ {self.servers_port} }}
s2s_secure_auth = true
s2s_ssl = {{ cafile = "{self.authority}"; certificate = "@CERTIFICATE@"; key = "@KEY@" }}
"""
        super().configure()
        (self.folder / "mod_route.lua").write_text(PROSODY_ROUTE)
        (self.folder / "mod_nicknames.lua").write_text(PROSODY_NICKNAMES)

    def add_accounts(self, count: int) -> None:
        super().add_accounts(count)
        shutil.rmtree(next(self.folder.glob("*/roster")))


class Ejabberd(LinkedServer, servers.Ejabberd):  # type: ignore[misc]
    has_rosters = False
    modules = f"""  mod_caps: {{}}
  mod_mam: {{}}
  mod_muc:
    host: rooms.@DOMAIN@
    history_size: {HISTORY_LENGTH}
    default_room_options: {{mam: true}}
  mod_pubsub:
    plugins: [flat, pep]
"""

    def configure(self) -> None:
        self.listeners = f'  - {{port: {self.servers_port}, ip: "127.0.0.1", module: ejabberd_s2s_in}}'
        self.settings = f"""ca_file: "{self.authority}"
s2s_use_starttls: required
s2s_max_retry_delay: 1
outgoing_s2s_families: [ipv4]
"""
        super().configure()
        (self.folder / "inetrc").write_text('{resolv_conf, ""}.\n')

    def environment(self) -> dict[str, str]:
        return {**super().environment(), "ERL_INETRC": str(self.folder / "inetrc")}

    def wait_until_ready(self) -> None:
        """Its ports say nothing, because it opens them before it has loaded its modules."""

    def launch(self) -> None:
        """It has no DNS server, and finds the link in its cache."""
        record = f'in, srv, 86400, {{0, 0, {self.link.port}, "127.0.0.1"}}'
        routes = "".join(f'inet_db:add_rr("_xmpp-server._tcp.{domain}", {record}), ' for domain in self.remote_domains)
        started = self.folder / "started"
        started.unlink(missing_ok=True)
        self.start("-eval", f'{routes}file:write_file("{started}", "").')
        wait_for("the start of ejabberd", started.exists, EJABBERD_START_SECONDS)

    def crash(self) -> None:
        """It writes rosters to disk with a delay. The link is down, so the other server sees no difference."""
        self.stop()


KINDS: dict[str, type[LinkedServer]] = {"Stentor": Stentor, "Prosody": Prosody, "ejabberd": Ejabberd}


class LinkedPair:
    def __init__(self, bench: Bench, near: str, far: str) -> None:
        authority = pairs.authority(bench.place() / "certificates")
        self.servers = {side: KINDS[kind](bench.place() / "server", authority, side, bench.options())
                        for side, kind in zip(Side, [near, far], strict=True)}
        self.name = near

    @contextlib.contextmanager
    def stopping(self) -> Iterator[LinkedPair]:
        """Ends both servers at the end of the block."""
        try:
            yield self
        finally:
            for server in self.servers.values():
                if server.process:
                    with contextlib.suppress(ProcessLookupError):
                        server.kill()
                    server.stop()

    def launch(self, accounts: int) -> None:
        for server in self.servers.values():
            server.configure()
            server.add_accounts(accounts)
            server.launch()

    def break_link(self) -> None:
        for server in self.servers.values():
            server.link.lead_to(None)

    def restore_link(self) -> None:
        near, far = self.servers.values()
        near.link.lead_to(far.servers_port)
        far.link.lead_to(near.servers_port)
        near.reconnect()
