"""Runs Device.java behind a link that the story can break."""

import contextlib
import os
import select
import socket
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree

from bench import Failed, child, run
from deployment import wait_for

UP, DOWN = "to the server", "to the device"


class Record:
    """What somebody has seen. The story has to expect each line, so a line too many fails the next expectation."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def expect(self, *lines: str) -> None:
        with contextlib.suppress(Failed):
            wait_for("the lines", lambda: len(self.lines) >= len(lines))
        seen = self.lines[:len(lines)]
        assert seen == list(lines), f"expected {list(lines)}, but saw {self.lines}"
        del self.lines[:len(lines)]


def described(node: str, item: str, xml: str) -> str:
    """An item as a line that does not depend on how its XML is written."""
    return f"{node} {item} {ElementTree.canonicalize(xml)}"


class Link:
    """A TCP forwarder. In the directions in `silent`, it loses all data, and also the end of a connection."""

    def __init__(self, ending: contextlib.ExitStack, server_port: Callable[[], int]) -> None:
        self.server_port = server_port
        self.silent: set[str] = set()
        self.sockets: list[socket.socket] = []
        self.listener = ending.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.port: int = self.listener.getsockname()[1]
        ending.callback(self.listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                device, _ = self.listener.accept()
                threading.Thread(target=self.forward, args=[device], daemon=True).start()

    def connect(self) -> socket.socket:
        """Waits for a server that restarts. If a connection ends at once, Smack may miss that until its timeout."""
        server = socket.socket()
        wait_for("a server", lambda: server.connect_ex(("127.0.0.1", self.server_port())) == 0)
        return server

    def forward(self, device: socket.socket) -> None:
        with contextlib.suppress(OSError), device, self.connect() as server:
            self.sockets.append(device)
            routes = {device: (server, UP), server: (device, DOWN)}
            while True:
                source = select.select(list(routes), [], [])[0][0]
                target, direction = routes[source]
                data = b""
                with contextlib.suppress(ConnectionError):
                    data = source.recv(65536)
                if data:
                    if direction not in self.silent:
                        target.sendall(data)
                elif source is server and self.silent:
                    # The device must not learn that the server has closed the connection.
                    del routes[server]
                    self.silent = {UP, DOWN}
                else:
                    return

    def reset(self) -> None:
        """Breaks the connections, and lets new ones pass."""
        broken, self.sockets = self.sockets, []
        for device in broken:
            with contextlib.suppress(OSError):
                device.shutdown(socket.SHUT_RDWR)
        self.silent = set()


def compile_device(folder: Path, certificate: Path) -> list[str]:
    """Returns the command that starts a device which trusts the certificate."""
    run("javac", "-d", folder, Path(__file__).with_name("Device.java"))
    trust = folder / "trust"
    run("keytool", "-importcert", "-noprompt", "-file", certificate, "-keystore", trust, "-storepass", "public")
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", f"-Djavax.net.ssl.trustStore={trust}",
            "-Djavax.net.ssl.trustStorePassword=public", "-cp", f"{folder}:{os.environ['CLASSPATH']}", "Device"]


class Device:
    """A van, or the app of a person. `seen` has its notifications, except for the `repeats` that it has dropped."""

    def __init__(self, ending: contextlib.ExitStack, command: list[str], link: Link, name: str, token: str,
                 log: Path) -> None:
        self.name, self.jid, self.link = name, f"{name}@localhost", link
        self.results, self.logins, self.seen, self.repeats = Record(), Record(), Record(), Record()
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": ending.enter_context(log.open("a"))}
        self.process = ending.enter_context(child([*command, str(link.port), name, token], **streams))
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        records = {"result": self.results, "login": self.logins, "notice": self.seen, "repeat": self.repeats}
        for line in self.process.stdout:
            kind, text = line.strip().split(" ", 1)
            if kind == "item":
                self.seen.lines.append(described(*text.split(" ", 2)))
            else:
                records[kind].lines.append(text)

    def begin(self, *words: str) -> None:
        print(*words, file=self.process.stdin, flush=True)

    def do(self, *words: str, result: str = "ok") -> None:
        self.begin(*words)
        self.results.expect(result)

    def log_in(self) -> None:
        self.do("login")
        self.logins.expect("new")
