"""The forms of ejabberd in scripts/benchmarks. Each has its archive in PostgreSQL, and accounts with contacts."""

import functools
import os
import platform
import re
from pathlib import Path
from string import Template
from typing import Any

from bench import ROOT, run

# isort: split
from archives import EjabberdArchived
from clusters import EjabberdCluster
from servers import CONTACTS, DOMAIN

# Writes the rosters into ejabberd's table. Its import takes minutes for them.
ROSTERS = Template(f"""
    Host = <<"{DOMAIN}">>, Name = fun(N) -> <<"load", (integer_to_binary(N))/binary>> end,
    [mnesia:dirty_write({{roster, {{Name(N), Host, Jid}}, {{Name(N), Host}}, Jid, <<>>, both, none, [], <<>>, []}})
     || N <- lists:seq(0, $last), First <- [N - N rem {CONTACTS + 1}], M <- lists:seq(First, First + {CONTACTS}),
        M /= N, Jid <- [{{Name(M), Host, <<>>}}]],
    init:stop().""")


def add_contacts(node: Any, accounts: int) -> None:
    try:
        node.start("-eval", ROSTERS.substitute(last=accounts - 1))
        node.process.wait()
    finally:
        node.stop()


@functools.cache
def backports() -> list[Path]:
    """The packages of the newest ejabberd for this Debian. The system's sources and packages stay as they are."""
    folder = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "backports"
    suite = f"{platform.freedesktop_os_release()['VERSION_CODENAME']}-backports"
    if not any(folder.glob("ejabberd_*.deb")):
        (folder / "lists").mkdir(parents=True, exist_ok=True)
        mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[0]
        sources = [f"deb {mirror} {name} main\n" for name in (suite, suite.removesuffix("-backports"))]
        (folder / "sources.list").write_text("".join(sources))
        apt = ["apt-get", f"-oDir::Etc::SourceList={folder}/sources.list", "-oDir::Etc::SourceParts=-",
               f"-oDir::State::Lists={folder}/lists", f"-oDir::Cache={folder}", f"-oDir::Cache::Archives={folder}"]
        run(*apt, "update")
        run(*apt, "install", "--yes", "--download-only", "--no-install-recommends", "-t", suite, *Ejabberd.packages)
    return list(folder.glob("*.deb"))


def backported_version() -> str:
    return str(re.findall(r"ejabberd_([\d.]+)", " ".join(file.name for file in backports()))[0])


class Ejabberd(EjabberdArchived):  # type: ignore[misc]
    """One node of Debian's package."""

    def add_accounts(self, count: int) -> None:
        super().add_accounts(count)
        add_contacts(self, count)


class Backported(Ejabberd):
    """One node of the backport. It brings the tables of the older one up to date."""

    def configure(self) -> None:
        for package in backports():
            run("dpkg-deb", "--extract", package, self.folder.with_name("root"))
        super().configure()

    def environment(self) -> dict[str, str]:
        libraries = self.folder.with_name("root") / "usr/lib"
        own = next(libraries.glob("*/ejabberd-*")).parent
        return {**super().environment(), "ERL_LIBS": f"{own}:{libraries}/erlang/lib"}


class Cluster(EjabberdCluster):  # type: ignore[misc]
    """Three nodes, which use the database of a single one that never starts."""

    packages = Ejabberd.packages

    def configure(self) -> None:
        single = Ejabberd(self.folder.with_name("single"), self.certificate, self.key, self.options)
        self.postgres = single.postgres
        for node in self.nodes:
            node.settings, node.modules, node.has_rosters = single.settings, single.modules, False
        super().configure()

    def add_accounts(self, count: int) -> None:
        with self.names_known():
            add_contacts(self.nodes[0], count)
        super().add_accounts(count)

    def pids(self) -> list[int]:
        return [*super().pids(), self.postgres.pid()]

    def end(self) -> None:
        self.postgres.stop()
