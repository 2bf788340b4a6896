"""The tables of scripts/compare --tables features."""

from dataclasses import dataclass

import rows
from archives import (MILLION, SMALL, EjabberdArchived, Loading, ProsodyArchive, Starting, StentorArchive,
                      StentorMillions, StentorUnarchived)
from filters import ProsodyFiltering, StentorFiltering, StentorFilteringKept
from pairs import DOWN, THEIRS, ProsodyPair, StentorPair, StentorWaiting
from rows import Ratio, Row, cpu, per_session
from servers import CONTACTS
from services import EjabberdServices, ProsodyServices, StentorServices, StentorServicesKept

# A room in which Stentor shows everybody only if its owner wants that.
HUGE = 5_000
# A server may take long before anything arrives of what many send at once.
PATIENCE = ["--patience", 60]
FULL = {"seconds": 20, "silence": 60, "room": 500, "sessions": 5_005}
QUICK = {"seconds": 4, "silence": 8, "room": 500, "sessions": 5_005}


def per_occupant(report):
    return report["server"]["resident_bytes_per_operation"]


def rooms(size):
    huge, large, small = (f"CPU per presence, somebody enters and leaves a room of {count:,}"
                          for count in (HUGE, size["room"], 50))
    work = ["--seconds", size["seconds"], *PATIENCE]
    not_kept = (ProsodyServices, EjabberdServices, StentorServices)
    return [
        Row("CPU per delivery, 10 rooms of 20", "us", cpu, "rooms", "--clients", 200, "--window", 2, *work),
        Row(small, "us", cpu, "comings", "--clients", 50, *work, only=not_kept),
        Row(large, "us", cpu, "comings", "--clients", size["room"], *work, only=not_kept),
        Ratio("the room of 500 compared with the one of 50", large, small),
        Row(huge, "us", cpu, "comings", "--clients", HUGE, "--configure", "{urn:stentor:room-config:0}presencemax=0",
            *work, only=(StentorServices,)),
        Ratio("the room of 5,000 compared with the one of 50", huge, small),
        Row("resident bytes per occupant, rooms of 20", "B", per_occupant, "occupants", "--clients", 500, "--rooms", 10,
            "--seconds", size["silence"]),
    ]


def nodes(size):
    work = ["--window", 16, *PATIENCE]
    many, few = (f"CPU per notification, {text}" for text in (
        "20,000 nodes with 200,000 subscriptions", "10 nodes with 100 subscriptions"))
    ours = (StentorServices,)
    return [
        Row("CPU per notification, 10 nodes of 20 subscribers", "us", cpu, "nodes", "--clients", 200, "--seconds", size["seconds"], *work),
        Row(few, "us", cpu, "nodes", "--clients", 100, "--subscribers", 10, "--count", 40_000, *work, only=ours),
        Row(many, "us", cpu, "nodes", "--clients", 100, "--subscribers", 10, "--nodes", 2_000, "--count", 40_000, *work,
            only=ours),
        Ratio("20,000 nodes compared with 10", many, few),
    ]


def archives(size):
    work = ["--seconds", size["seconds"], *PATIENCE]
    with_archive = (ProsodyArchive, EjabberdArchived, StentorArchive, StentorMillions)
    return [
        Row("CPU per chat message, full load", "us", cpu, "chat", "--clients", 100, *work),
        Row("CPU per page of 50 out of 10,000", "us", cpu, "archive", "--clients", 2, "--first", 200, *work,
            only=with_archive),
        Row(f"resident bytes per idle session ({size['sessions']:,})", "B", per_session, "idle", "--clients",
            size["sessions"], "--contacts", CONTACTS, "--seconds", size["silence"], only=(StentorArchive,)),
        Starting(),
        Loading("100 archived messages", SMALL),
        Loading("1,000,000", MILLION),
    ]


def web(size):
    socket, tcp = (f"CPU per chat message, {text}" for text in ("WebSocket with TLS", "TCP with TLS"))
    work = ["--clients", 100, "--seconds", size["seconds"], *PATIENCE]
    return [
        Row(tcp, "us", cpu, "chat", *work),
        Row(socket, "us", cpu, "chat", "--websocket", *work),
        Ratio("WebSocket compared with TCP", socket, tcp),
        Row(f"resident bytes per idle WebSocket session ({size['sessions']:,})", "B", per_session, "idle", "--websocket",
            "--clients", size["sessions"], "--contacts", CONTACTS, "--seconds", size["silence"], only=(StentorServices,)),
        Row("from TLS to a resumed stream", "round trips", lambda report: report["round_trips_per_operation"],
            "reconnect", "--clients", 16, "--seconds", size["seconds"]),
    ]


def rules(size):
    return [Row("CPU per chat message, full load", "us", cpu, "chat", "--clients", 100, "--sm", "--seconds", size["seconds"])]


def federation(size):
    return [Row("CPU of the sender's server per message", "us", cpu, "chat", "--clients", 100, "--to-domain", THEIRS,
                "--seconds", size["seconds"])]


def down(size):
    return [
        Row("CPU a second, while the other server is down", "ms",
            lambda report: report["server"]["cpu_seconds"] / report["seconds"] * 1000,
            "letters", "--clients", 10_000, "--to", f"somebody@{DOWN}", "--seconds", size["silence"])
        .also("memory per sender", "B", per_session),
    ]


@dataclass
class Table:
    """Servers that are measured beside each other, by the names that --servers takes."""

    title: str
    kinds: dict
    rows: object
    # That each of them needs.
    accounts: int = 110


WITH_SERVICES = {"prosody": ProsodyServices, "ejabberd": EjabberdServices, "stentor": StentorServices}
KEPT = {"stentor-kept": StentorServicesKept}
TABLES = [
    Table("Rooms", WITH_SERVICES | KEPT, rooms, 2_002),
    Table("Nodes", WITH_SERVICES | KEPT, nodes, 200),
    Table("Archive", {
        "prosody-archive": ProsodyArchive, "ejabberd-archive": EjabberdArchived, "stentor-archive": StentorArchive,
        "stentor-unarchived": StentorUnarchived, "stentor-millions": StentorMillions,
    }, archives, 1_100),
    Table("WebSocket", WITH_SERVICES, web, 110),
    Table("A filter of five words", {
        "prosody-filter": ProsodyFiltering, "stentor-filter": StentorFiltering, "stentor-kept-filter": StentorFilteringKept,
    }, rules),
    Table("Other servers", {"prosody-pair": ProsodyPair, "stentor-pair": StentorPair}, federation),
    Table("A server that is down", {"stentor-waiting": StentorWaiting}, down, 10_000),
]
# Those whose idle sessions are counted.
WITH_IDLE = (StentorServices, StentorArchive)


def measure(tables, prepared, is_quick, repeat, only):
    """The results of all tables, and each as text. `prepared` makes a server with so many accounts, once for all tables."""
    size = QUICK if is_quick else FULL
    results, texts, servers = [], [], {}
    for table, kinds in zip(TABLES, tables):
        for kind in kinds:
            if kind not in servers:
                needed = [other.accounts for other in TABLES if kind in other.kinds.values()]
                needed += [size["sessions"]] if kind in WITH_IDLE else []
                servers[kind] = prepared(kind, max(needed))
        if kinds:
            beside = [servers[kind] for kind in kinds]
            results.append(rows.measure(beside, table.rows(size), repeat, only))
            texts.append(f"{table.title}:\n\n{rows.markdown(results[-1], beside)}")
    return results, texts
