"""A program that plays a device or a person's app."""

import contextlib
import subprocess
import threading
from collections import defaultdict
from pathlib import Path

from bench import child
from product.link import Link
from product.record import Record


class Client:
    """The program gets the link's port as its last argument. It reads an order from each line, and answers each with
    `result TEXT`. Each line `KIND TEXT` that it prints goes to `records[KIND]`."""

    def __init__(self, ending: contextlib.ExitStack, name: str, command: list[str], link: Link, folder: Path) -> None:
        self.ending, self.name, self.command, self.link = ending, name, command, link
        self.jid = f"{name}@localhost"
        self.log = ending.enter_context((folder / f"{name}.log").open("a"))
        self.records: defaultdict[str, Record] = defaultdict(Record)
        self.results, self.logins, self.seen = self.records["result"], self.records["login"], self.records["seen"]

    def start(self) -> None:
        """Starts the program, and logs in."""
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": self.log}
        self.process = self.ending.enter_context(child([*self.command, str(self.link.port)], **streams))
        threading.Thread(target=self.read, args=[self.process], daemon=True).start()
        self.log_in()

    def read(self, process: subprocess.Popen[str]) -> None:
        for line in process.stdout:
            kind, _, text = line.strip().partition(" ")
            self.note(kind, text)

    def note(self, kind: str, text: str) -> None:
        self.records[kind].lines.append(text)

    def begin(self, *words: str) -> None:
        print(*words, file=self.process.stdin, flush=True)

    def do(self, *words: str, result: str = "ok") -> None:
        self.begin(*words)
        self.results.expect(result)

    def log_in(self) -> None:
        self.do("login")
        self.logins.expect("new")
