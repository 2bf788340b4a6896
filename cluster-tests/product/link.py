"""A client's network, which a story can break."""

import contextlib
import select
import socket
import threading
from collections.abc import Callable

from deployment import wait_for

UP, DOWN = "to the server", "to the device"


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
