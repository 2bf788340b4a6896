"""Runs Device.java or device.mjs."""

import os
import signal
from pathlib import Path
from xml.etree import ElementTree

from bench import run
from product.client import Client
from product.record import Record


def described(node: str, item: str, xml: str) -> str:
    """An item as a line that does not depend on how its XML is written."""
    return f"{node} {item} {ElementTree.canonicalize(xml)}"


def compile_device(folder: Path, certificate: Path) -> list[str]:
    """Returns the command that starts a device with Smack, which trusts the certificate."""
    run("javac", "-d", folder, Path(__file__).with_name("Device.java"))
    trust = folder / "trust"
    run("keytool", "-importcert", "-noprompt", "-file", certificate, "-keystore", trust, "-storepass", "public")
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", f"-Djavax.net.ssl.trustStore={trust}",
            "-Djavax.net.ssl.trustStorePassword=public", "-cp", f"{folder}:{os.environ['CLASSPATH']}", "Device"]


class Device(Client):
    """A van, or the app of a person. `seen` has its notifications, except for the `repeats` that it has dropped.
    `gaps` has the nodes of which the server has dropped some."""

    @property
    def gaps(self) -> Record:
        return self.records["gap"]

    @property
    def repeats(self) -> Record:
        return self.records["repeat"]

    def note(self, kind: str, text: str) -> None:
        if kind == "item":
            self.seen.lines.append(described(*text.split(" ", 2)))
        else:
            super().note(kind, text)

    def lose_power(self) -> None:
        """Stops the program for good. Its connection stays open and silent, as the server sees a power cut."""
        self.process.send_signal(signal.SIGSTOP)
