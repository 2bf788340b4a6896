"""The servers of `scripts/benchmarks positions`. The first account is the dispatcher's, and the others are devices."""

from collections.abc import Iterator
from typing import Any

from bench import run
from deployment import Member
from position_clients import Connection, MqttConnection, XmppConnection

# isort: split
from servers import PASSWORD, Server, Stentor

DISPATCHER = "load0"


class Mosquitto(Server):  # type: ignore[misc]
    """It saves its database every 30 minutes, and when it is stopped."""

    name = "Mosquitto by default"
    packages = ["mosquitto", "python3-paho-mqtt"]
    autosave = ""

    def configure(self) -> None:
        self.fill("mosquitto.conf", self.folder / "mosquitto.conf", AUTOSAVE=self.autosave)

    def add_accounts(self, count: int) -> None:
        file = self.folder / "passwords"
        file.touch(0o600)
        file.write_text("".join(f"load{number}:{PASSWORD}\n" for number in range(count)))
        run("mosquitto_passwd", "-U", file)

    def command(self) -> list[str]:
        return ["/usr/sbin/mosquitto", "-c", str(self.folder / "mosquitto.conf")]

    def awaited_ports(self) -> list[int]:
        return [self.tls_port]

    def version(self) -> str:
        return str(run("dpkg-query", "-W", "-f", "${source:Upstream-Version}", "mosquitto"))

    def connect(self, name: str) -> Connection:
        return MqttConnection(self, name, is_persistent=name == DISPATCHER)

    def counters(self) -> dict[str, float]:
        return {}


class MosquittoSaving(Mosquitto):
    name = "Mosquitto saving each change"
    autosave = "autosave_on_changes true\nautosave_interval 1"


class StentorPositions(Stentor):  # type: ignore[misc]
    """With the embedded store, and the default settings except for the limits on rates."""

    name = "Stentor"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.member = Member(self, "")

    def rows(self, count: int, credentials: str, _contact: str) -> Iterator[str]:
        """Devices have no contacts."""
        for number in range(count):
            yield self.record(f"load{number}", "account", "credentials", credentials)

    def awaited_ports(self) -> list[int]:
        return [self.tls_port, self.member.http_port]

    def version(self) -> str:
        return str(run(self.options.stentor, "--version").split()[1])

    def connect(self, name: str) -> Connection:
        return XmppConnection(self, name)

    def counters(self) -> dict[str, float]:
        return {"commits": self.member.metrics()["store_commit_seconds_count"]}
