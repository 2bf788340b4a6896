"""A game's evening, by docs/integrate.md and docs/api.md. Each API call is sent twice, and each line in a chat window
and each event must be expected."""

import contextlib
import itertools
import json
import uuid
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from bench import Bench
from product.client import Client
from product.link import DOWN, UP, Link
from product.product import PLACES, Product, play, selected
from product.record import eventually

MATCH = "match-1@rooms.localhost"
EVENTS = [
    "device.online", "device.offline", "contact.requested", "contact.accepted", "contact.ended", "contact.blocked",
    "contact.unblocked",
]
IN_MATCH = "dnd In a match dunes"


def name_in(address: str) -> str:
    return address.partition("@")[0]


class Player(Client):
    """Runs player.mjs. `seen` is the chat window, and `friends` has the friends whom the game shows as online."""

    friends: list[str]

    def note(self, kind: str, text: str) -> None:
        if kind == "friends":
            self.friends = json.loads(text)
        else:
            super().note(kind, text)

    def shows_friends(self, *friends: str) -> None:
        eventually(lambda: self.friends, list(friends))


class Game(Product):
    """The servers, the studio's backend and the players."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, place: str) -> None:
        changes = {
            "direct_chats = false": "direct_chats = true",
            "events = [": f"events = [{json.dumps(EVENTS)[1:-1]}, ",
        }
        super().__init__(bench, ending, place, changes, doomed="ann@localhost")

    def note(self, kind: str, data: Any) -> None:
        match kind:
            case "contact.ended":
                line = f"{name_in(data.contact)} {data.previous}, ended by {name_in(data.actor)}"
                self.events[data.account].lines.append(line)
            case "contact.requested" | "contact.accepted" | "contact.blocked" | "contact.unblocked":
                self.events[data.account].lines.append(f"{name_in(data.contact)} {kind.removeprefix('contact.')}")
            case "room.membership":
                self.events[f"rank of {data.person}"].lines.append(str(data.affiliation))
            case "room.message":
                self.events[data.room].lines.append(data.body)
            case "room.message.missed" | "message.offline":
                self.events[f"missed by {data.account}"].lines.append(data.body)
            case _:
                super().note(kind, data)

    def player(self, name: str) -> Player:
        """Adds the account, and installs the game. Its connections go to the member that will be killed."""
        link = Link(self.ending, lambda: self.servers.live(self.victim).server.web_port)
        self.call("user.add", jid=f"{name}@localhost", repeat=409)
        program = self.node(str(Path(__file__).with_name("player.mjs")))
        command = [*program, name, str(uuid.uuid4()), self.backend.login_token(name)]
        player = Player(self.ending, name, command, link, self.folder)
        self.clients.append(player)
        return player

    def start(self, player: Player) -> None:
        player.start()
        self.events[player.jid].expect("game online")

    def contacts(self, player: Player) -> list[str]:
        """The list of friends on the studio's web page."""
        entries = self.call("contact.list", jid=player.jid).entries
        return [f"{name_in(entry.jid)} {'asks' if entry.is_requesting else entry.subscription}" for entry in entries]

    def presence(self) -> list[str]:
        """A line for each session, from one call."""
        lines = []
        for session in self.call("session.list", accounts=[client.jid for client in self.clients]).entries:
            words = [name_in(session.jid), "online" if session.is_online else "interrupted"]
            if session.presence:
                words += [session.presence.show, session.presence.status]
                words += [ElementTree.fromstring(xml).get("map") for xml in session.presence.payload]
            lines.append(" ".join(filter(None, words)))
        return sorted(lines)

    def backend_sees(self, *sessions: str) -> None:
        """Waits for this presence, and checks that the other operations agree on who is online."""
        eventually(self.presence, list(sessions))
        online = [line.split()[0] for line in sessions if line.split()[1] == "online"]
        for operation in ["session.list", "user.list"]:
            entries = self.call(operation).entries
            assert sorted(name_in(entry.jid) for entry in entries if entry.is_online) == online, (operation, entries)
        for client in self.clients:
            assert self.call("user.show", jid=client.jid).is_online == (client.name in online), client.name
        count = self.call("user.count")
        assert (count.online, count.resumable) == (len(online), len(sessions) - len(online)), count


class Story(Game):
    """Ann plays with her friend Bob, and with Troy, a stranger."""

    def says(self, player: Player, text: str, *, absent: Player | None = None) -> str:
        """Writes to the match, and returns the line that the others have seen."""
        line = f"match-1/{player.name.title()}: {text}"
        player.do("write", MATCH, text)
        self.events[MATCH].expect(text)
        for reader in self.clients:
            if reader is not absent:
                reader.seen.expect(line)
        return line

    def troy_is_refused(self) -> None:
        self.troy.do("write", MATCH, "Losers")
        self.troy.seen.expect("match-1 refuses: forbidden")

    def players_arrive(self) -> None:
        self.ann, self.bob, self.troy = map(self.player, ["ann", "bob", "troy"])
        self.backend_sees()
        self.start(self.ann)
        self.start(self.troy)
        self.backend_sees("ann online", "troy online")

    def request_waits_for_a_friend(self) -> None:
        ann, bob = self.ann, self.bob
        ann.do("ask", "bob")
        self.events[bob.jid].expect("ann requested")
        assert self.contacts(bob) == ["ann asks"]
        self.start(bob)
        bob.seen.expect("ann wants to be your friend")
        bob.do("accept", "ann")
        self.events[bob.jid].expect("ann accepted")
        ann.shows_friends("bob")
        bob.do("ask", "ann")
        ann.seen.expect("bob wants to be your friend")
        ann.do("accept", "bob")
        self.events[ann.jid].expect("bob requested", "bob accepted")
        bob.shows_friends("ann")
        assert (self.contacts(ann), self.contacts(bob)) == (["bob both"], ["ann both"])

    def stranger_is_declined_on_the_web_page(self) -> None:
        ann, troy = self.ann, self.troy
        troy.do("ask", "ann")
        ann.seen.expect("troy wants to be your friend")
        self.events[ann.jid].expect("troy requested")
        assert self.contacts(ann) == ["bob both", "troy asks"]
        self.call("contact.remove", jid=ann.jid, contact=troy.jid, request=True, repeat=404)
        self.events[ann.jid].expect("troy requested, ended by ann")
        assert self.contacts(ann) == ["bob both"]

    def match_begins(self) -> None:
        self.call("room.set", room=MATCH, postnickname="Game",
                  members=[f"{player.jid}={player.name.title()}" for player in self.clients])
        for player in self.clients:
            self.events[f"rank of {player.jid}"].expect("member")
            player.do("play", "dunes", "In a match")
        self.ann.shows_friends(f"bob {IN_MATCH}")
        self.backend_sees(f"ann online {IN_MATCH}", f"bob online {IN_MATCH}", f"troy online {IN_MATCH}")
        self.says(self.ann, "Good luck <3")
        self.troy.shows_friends()

    def stranger_is_muted_and_blocked(self) -> None:
        ann, troy = self.ann, self.troy
        self.says(troy, "Uninstall, Ann")
        troy.do("play", "dunes", "Ann is useless")
        self.backend_sees(f"ann online {IN_MATCH}", f"bob online {IN_MATCH}", "troy online dnd Ann is useless dunes")
        self.call("user.mute", jid=troy.jid, until="1h", reason="Insults")
        # The repeated call is a further mute, with a notice of its own.
        for _ in range(2):
            assert "Insults" in troy.records["notice"].take()
        self.troy_is_refused()
        self.backend_sees(f"ann online {IN_MATCH}", f"bob online {IN_MATCH}", "troy online dnd")
        ann.do("block", "troy")
        self.events[ann.jid].expect("troy blocked")
        # Neither she nor the backend hears of this request.
        troy.do("ask", "ann")
        self.says(self.bob, "Ignore him")

    def game_of_the_friend_crashes(self) -> None:
        ann, bob = self.ann, self.bob
        bob.process.kill()
        self.backend_sees(f"ann online {IN_MATCH}", f"bob interrupted {IN_MATCH}", "troy online dnd")
        missed = self.says(ann, "Bob?", absent=bob)
        self.events[bob.jid].expect("game lost")
        self.events[f"missed by {bob.jid}"].expect("Bob?")
        self.start(bob)
        bob.seen.expect(missed)
        bob.shows_friends(f"ann {IN_MATCH}")
        ann.shows_friends("bob")
        self.backend_sees(f"ann online {IN_MATCH}", "bob online", "troy online dnd")

    def server_crashes(self) -> None:
        ann, bob = self.ann, self.bob
        # The match has this message, and Ann has not got it.
        ann.link.silent = {UP, DOWN}
        missed = self.says(bob, "I am back", absent=ann)
        self.servers.crash(self.victim)
        ann.link.reset()
        self.servers.wait_until_ready()
        for player in self.clients:
            player.logins.take()
            player.do("play", "dunes", "In a match")
        ann.seen.expect(missed)
        ann.shows_friends(f"bob {IN_MATCH}")
        bob.shows_friends(f"ann {IN_MATCH}")
        self.backend_sees(f"ann online {IN_MATCH}", f"bob online {IN_MATCH}", "troy online dnd")
        self.troy_is_refused()
        self.says(ann, "So am I")

    def match_ends_while_a_link_is_down(self) -> None:
        ann = self.ann
        ann.link.silent = {UP, DOWN}
        self.call("room.post", room=MATCH, nickname="Game", text="Ann wins", idempotency_key="result-1")
        self.call("room.destroy", room=MATCH, repeat=404)
        self.events[MATCH].expect("Ann wins")
        ann.link.reset()
        ann.logins.expect("resumed")
        for player in self.clients:
            player.seen.expect("match-1/Game: Ann wins")
        ann.do("chats", result='["bob"]')

    def stranger_is_forgiven(self) -> None:
        ann, troy = self.ann, self.troy
        self.call("user.unmute", jid=troy.jid, repeat=404)
        troy.records["notice"].expect("Your mute is lifted.")
        self.call("block.remove", jid=ann.jid, address=troy.jid)
        self.events[ann.jid].expect("troy unblocked")
        troy.do("write", ann.jid, "Sorry")
        ann.seen.expect("troy: Sorry")
        self.call("user.befriend", jid=ann.jid, contact=troy.jid)
        self.events[ann.jid].expect("troy accepted")
        self.events[troy.jid].expect("ann accepted")
        troy.shows_friends(f"ann {IN_MATCH}")

    def friendship_ends(self) -> None:
        ann, troy = self.ann, self.troy
        ann.do("unfriend", "troy")
        self.events[ann.jid].expect("troy accepted, ended by ann")
        self.events[troy.jid].expect("ann accepted, ended by ann")
        troy.shows_friends()
        ann.shows_friends(f"bob {IN_MATCH}")
        assert self.contacts(ann) == ["bob both"]

    def evening_ends(self) -> None:
        self.ann.do("logout")
        self.bob.shows_friends()
        self.backend_sees(f"bob online {IN_MATCH}", "troy online dnd")
        self.events[self.ann.jid].expect("game closed")


STEPS = [
    Story.players_arrive, Story.request_waits_for_a_friend, Story.stranger_is_declined_on_the_web_page,
    Story.match_begins, Story.stranger_is_muted_and_blocked, Story.game_of_the_friend_crashes, Story.server_crashes,
    Story.match_ends_while_a_link_is_down, Story.stranger_is_forgiven, Story.friendship_ends, Story.evening_ends,
]

if __name__ == "__main__":
    play(Story, STEPS, list(itertools.product(*selected(PLACES))))
