"""Messages for benchmarks: natural text, encrypted messages, and the chats of past days, the same for every server."""

import base64
import functools
import itertools
import random
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.sax.saxutils import escape

from servers import CONTACTS, DOMAIN

# The numbers of crates/load/src/day/profile.rs and stanzas.rs.
MESH_USERS, WAKE_UPS, CHAT_MESSAGES, TEXT_BYTES, KEY_BYTES, KEYS = CONTACTS + 1, 20, 39, 100, 98, 3
DAY_MILLISECONDS = 86_400_000
STORE_HINT = "<store xmlns='urn:xmpp:hints'/>"
# Real prose that every Debian system has.
PROSE = Path("/usr/share/common-licenses/GPL-3")
# Frequent words come first.
WORDS = """
I you the to a it and that is in of for my me we on have so but not do was be just at are with can this will if get go
no what up know like all now out your think good yes one there about how when they he she time see going got back then
today home work too need want really come well here some still tomorrow did would from night thanks love let an been had
them or as make much sure day take later right could only maybe soon sorry should tonight morning more call where week
our tell why nice next after last great people her him again already before thing something because little way over
off look feel said told ask send meet leave wait try find give help start finish bring buy pay eat sleep watch read
write walk drive play stay pick forgot remember hope guess mean sounds looks seems fine happy tired busy late early
ready free long new old first other better best bad funny cold hot quick whole same different few every minutes hour
weekend Monday Tuesday Wednesday Thursday Friday Saturday Sunday dinner lunch breakfast coffee train bus car station
office school meeting class party birthday holiday house room kitchen garden shop doctor phone photo message ticket
money weather rain film book game music friend family mother father brother sister kids dog cat idea plan problem
question answer address number place town street airport hotel beach present keys bag door water bread milk pizza
please actually probably definitely anyway though almost together outside around until while during without between
yesterday afternoon evening everyone anything nothing someone project report draft customer contract invoice deadline
appointment neighbour restaurant concert library parcel battery password delayed cancelled arrived changed booked
ordered decided promised explained wonderful terrible expensive important possible interesting difficult careful
""".split()
# Zipf's law: the frequency of a word is inversely proportional to its rank.
CUMULATIVE_WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(3, len(WORDS) + 3)))


@dataclass(frozen=True)
class ArchiveEntry:
    """A message in the archive of one of its two users. The users are named by their localparts."""

    owner: str
    peer: str
    is_outgoing: bool
    # Since 1970. No two entries of an archive have the same time.
    milliseconds: int
    # The attributes and children of the message. Nothing in them needs escaping in JSON or for COPY.
    attributes: str
    children: str

    def stanza(self, namespace: str = "") -> str:
        declaration = f" xmlns='{namespace}'" if namespace else ""
        return f"<message{declaration} {self.attributes}>{self.children}</message>"


def random_id(rng: random.Random) -> str:
    return str(uuid.UUID(int=rng.getrandbits(128), version=4))


def random_base64(rng: random.Random, count: int) -> str:
    return base64.b64encode(rng.randbytes(count)).decode()


def unencrypted(text: str) -> str:
    """The children of a message: the first TEXT_BYTES of a text, a chat state and a receipt request."""
    return (f"<body>{escape(text[:TEXT_BYTES])}</body><active xmlns='http://jabber.org/protocol/chatstates'/>"
            "<request xmlns='urn:xmpp:receipts'/>")


def natural(rng: random.Random, _message_id: str) -> str:
    """The children of a message of random WORDS."""
    words = rng.choices(WORDS, cum_weights=CUMULATIVE_WEIGHTS, k=TEXT_BYTES // 2 + 1)
    return unencrypted(" ".join(word + rng.choice(",.?") if rng.random() < 0.12 else word for word in words))


@functools.cache
def prose_words() -> list[str]:
    return PROSE.read_text().split()


def prose(rng: random.Random, _message_id: str) -> str:
    """The children of a message with a random passage of PROSE."""
    first = rng.randrange(len(prose_words()) - TEXT_BYTES)
    return unencrypted(" ".join(prose_words()[first:first + TEXT_BYTES]))


def encrypted(rng: random.Random, message_id: str) -> str:
    """The children of a chat message of `stentor-load day`."""
    keys = "".join(f"<key rid='{1_000_000_001 + key}'>{random_base64(rng, KEY_BYTES)}</key>" for key in range(KEYS))
    return (
        f"<encrypted xmlns='eu.siacs.conversations.axolotl'><header sid='1000000000'>{keys}"
        f"<iv>{random_base64(rng, 12)}</iv></header><payload>{random_base64(rng, TEXT_BYTES)}</payload></encrypted>"
        "<body>This message is encrypted with OMEMO, which your client does not support.</body>"
        "<encryption xmlns='urn:xmpp:eme:0' name='OMEMO' namespace='eu.siacs.conversations.axolotl'/>"
        "<request xmlns='urn:xmpp:receipts'/><markable xmlns='urn:xmpp:chat-markers:0'/>"
        f"<origin-id xmlns='urn:xmpp:sid:0' id='{message_id}'/>{STORE_HINT}"
    )


def conversation(rng: random.Random, writer: str, reader: str, count: int) -> Iterator[tuple[str, str, str, str]]:
    """The sender, recipient, ID and children of `count` messages, their receipts, and a read marker."""
    for _ in range(count):
        message_id = random_id(rng)
        yield writer, reader, message_id, encrypted(rng, message_id)
        yield reader, writer, random_id(rng), f"<received xmlns='urn:xmpp:receipts' id='{message_id}'/>{STORE_HINT}"
    yield reader, writer, random_id(rng), f"<displayed xmlns='urn:xmpp:chat-markers:0' id='{message_id}'/>{STORE_HINT}"


class History:
    """The one-to-one chats of the first `users` accounts in the last `days` days."""

    def __init__(self, users: int, days: int) -> None:
        self.users, self.days = users, days
        self.end = int(time.time()) * 1000

    def meshes(self) -> Iterator[list[ArchiveEntry]]:
        """The entries of each mesh of contacts, oldest first."""
        for first in range(0, self.users, MESH_USERS):
            yield list(self.of_mesh(first))

    def of_mesh(self, first: int) -> Iterator[ArchiveEntry]:
        rng = random.Random(first)
        names = [f"load{number}" for number in range(first, first + MESH_USERS)]
        interval = DAY_MILLISECONDS // (MESH_USERS * WAKE_UPS)
        for wake_up in range(self.days * MESH_USERS * WAKE_UPS):
            began = self.end - self.days * DAY_MILLISECONDS + wake_up * interval
            count = (wake_up + 1) * CHAT_MESSAGES // WAKE_UPS - wake_up * CHAT_MESSAGES // WAKE_UPS
            writer, reader = rng.sample(names, 2)
            for number, (sender, recipient, message_id, children) in enumerate(
                    conversation(rng, writer, reader, count)):
                attributes = f"type='chat' from='{sender}@{DOMAIN}/phone' to='{recipient}@{DOMAIN}' id='{message_id}'"
                milliseconds = began + number * 1000
                yield ArchiveEntry(sender, recipient, True, milliseconds, attributes, children)
                yield ArchiveEntry(recipient, sender, False, milliseconds, attributes, children)
