"""One server or a cluster, on the settings of `stentor init --for app` with a product's changes."""

import contextlib
import shutil
from pathlib import Path

from bench import Bench, run
from database import Database
from deployment import Deployment, Member, wait_for

# isort: split
from servers import Stentor, free_port

# Shorter than in the manual, but long enough for a login on a busy machine.
DEVICE_OFFLINE_SECONDS = 10
LIMITS = "[limits]\nidle_seconds = 5\nanswer_seconds_max = 5\n"


class Installation:
    """`folder` has the files from `stentor init`, and `changes` the replacements for texts in its settings. A single
    server has the default store."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, folder: Path, changes: dict[str, str],
                 is_cluster: bool) -> None:
        self.cluster = Deployment(bench, Database(bench, ending, {}), 3) if is_cluster else None
        if self.cluster:
            self.members = self.cluster.members
        else:
            self.members = [Member(Stentor(bench.place() / "server", *bench.certificate, bench.options()), "")]
        self.api_ports = {member: free_port() for member in self.members}
        for member in self.members:
            self.configure(member, folder, changes)
        ending.enter_context(self.cluster.running(0) if self.cluster else self.members[0].server.running())
        self.wait_until_ready()

    def configure(self, member: Member, folder: Path, changes: dict[str, str]) -> None:
        server = member.server
        shutil.copytree(folder, server.folder, dirs_exist_ok=True)
        settings = (folder / "stentor.toml").read_text() + LIMITS
        changes = {
            **changes,
            "[[host]]": f"[[host]]\ndevice_offline_seconds = {DEVICE_OFFLINE_SECONDS}",
            "127.0.0.1:5281": f"127.0.0.1:{self.api_ports[member]}",
            "127.0.0.1:5443": f"127.0.0.1:{server.web_port}",
            "127.0.0.1:5222": f"127.0.0.1:{server.port}",
        }
        for old, new in changes.items():
            assert old in settings, f"the generated settings lack {old}"
            settings = settings.replace(old, new, 1)
        (server.folder / "stentor.toml").write_text(settings + server.more)

    def wait_until_ready(self) -> None:
        if self.cluster:
            wait_for("the members", self.cluster.is_settled)
        else:
            wait_for("the server", lambda: self.members[0].metrics().get("ready"))

    def live(self, preferred: Member) -> Member:
        """The member that a load balancer would connect to."""
        return next((member for member in [preferred, *self.members] if member.server.process), preferred)

    def member_of(self, jid: str) -> Member:
        """The member that serves the account."""
        if not self.cluster:
            return self.members[0]
        name = self.members[0].call("cluster.locate", jid=jid)["member"]
        return next(member for member in self.members if member.server.folder.name == name)

    def api_token(self) -> str:
        command = self.members[0].command("token", "create", "story", "--role", "administer", "--domain", "localhost")
        return run(*command).strip()

    def crash(self, member: Member) -> None:
        """Sends SIGKILL. A single server is started again, and in a cluster the others take over."""
        member.kill()
        if not self.cluster:
            member.server.start()
