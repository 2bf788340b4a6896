"""Plays a story on two linked servers, and lists what its people would complain about."""

import itertools
import select
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple
from xml.etree.ElementTree import Element

from app import App, RoomView
from generator import CLIENTS, MUC
from linked import ASSIGNED_SUFFIX, DOMAINS, GATEWAY_PREFIX, HISTORY_LENGTH, LinkedPair
from stories import Action, Outage, Side, Story, Verb, side_of

# It only catches a hang.
TIMEOUT_SECONDS = 120
# A request is repeated after this time. It, or its response, can be lost while a link returns.
REPEAT_SECONDS = 5
UNREACHABLE = ["remote-server-not-found", "remote-server-timeout"]


class Complaint(NamedTuple):
    client: str
    # The thing that the client shows wrongly, such as a contact or a message.
    subject: str
    text: str

    def __str__(self) -> str:
        return f"{self.client} {self.text}"


def has_condition(response: Element, conditions: list[str]) -> bool:
    return any(response.find(f"{{*}}error/{{*}}{condition}") is not None for condition in conditions)


class StoryPlay:
    """One story on one pair of servers, with accounts and rooms of its own."""

    def __init__(self, story: Story, pair: LinkedPair, number: int) -> None:
        self.pair = pair
        # The number of the current action. It makes texts unique, and equal on all pairs.
        self.step = 0
        prefixes = {Side.NEAR: "room", Side.FAR: GATEWAY_PREFIX if story.assigns_nicknames else "room"}
        self.rooms = {side: f"{prefixes[side]}{number}@rooms.{DOMAINS[side]}" for side in Side}
        self.accounts = {side: f"load{number}@{DOMAINS[side]}" for side in Side}
        posted: dict[str, set[str]] = {jid: set() for jid in self.rooms.values()}
        self.apps = {
            client: App(pair.servers[side_of(client)], f"load{number}", client.partition("/")[2],
                        [RoomView(jid, side in story.persistent_rooms, posted[jid])
                         for side, jid in self.rooms.items()])
            for client in CLIENTS
        }
        self.outage: Outage | None = None
        # For each account: its last device list, and the chat messages that were sent to it.
        self.devices: dict[Side, list[str]] = {side: [] for side in Side}
        self.chats: dict[Side, set[str]] = {side: set() for side in Side}
        # When each thing happened last, by the words with which complaints name it.
        self.times: dict[str, str] = {}

    def online(self) -> dict[str, App]:
        return {client: app for client, app in self.apps.items() if app.client}

    def record(self, event: str) -> None:
        self.times[event] = f"during {self.outage.value}" if self.outage else "while the link was up"

    def wait(self, is_done: Callable[[], bool], seconds: float) -> bool:
        """Lets all apps handle what they get."""
        deadline = time.monotonic() + seconds
        while not is_done():
            apps = {app.client.connection.fileno(): app for app in self.apps.values() if app.client}
            readable = select.poll()
            for descriptor in apps:
                readable.register(descriptor, select.POLLIN)
            events = readable.poll(1000 * max(0, deadline - time.monotonic()))
            if not events:
                return False
            for descriptor, _ in events:
                apps[descriptor].receive()
        return True

    def ping(self, pings: list[tuple[App, str]]) -> list[Element]:
        """The responses. Each follows what its app has sent that way before."""
        sent: list[list[str]] = [[] for _ in pings]

        def responses() -> list[Element | None]:
            return [next((app.responses[name] for name in reversed(names) if name in app.responses), None)
                    for (app, _), names in zip(pings, sent, strict=True)]

        for _ in range(TIMEOUT_SECONDS // REPEAT_SECONDS):
            for (app, to), names, response in zip(pings, sent, responses(), strict=True):
                if not app.client:
                    raise ConnectionError(f"the server has closed the stream of {app.resource}")
                if response is None:
                    names.append(app.ping(to))
            if self.wait(lambda: None not in responses(), REPEAT_SECONDS):
                return [response for response in responses() if response is not None]
        raise TimeoutError(f"a ping gets no response with {self.pair.name} as the near server")

    def contact_side(self, client: str) -> Side:
        return next(side for side in Side if side != side_of(client))

    def reach_contacts(self) -> None:
        """A round trip between each app and its contact's account."""
        self.ping([(app, self.accounts[self.contact_side(client)]) for client, app in self.online().items()])

    def await_link(self, is_up: bool) -> None:
        """Waits until each app finds the other server and its rooms in this state."""
        remote = [(app, domain) for app in self.online().values() for domain in app.server.remote_domains]
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while any(has_condition(response, UNREACHABLE) == is_up for response in self.ping(remote)):
            if time.monotonic() > deadline:
                raise TimeoutError(f"the link of {self.pair.name} is not {'up' if is_up else 'down'}")
            self.wait(lambda: False, 0.2)

    def begin(self) -> None:
        """Ann and Bob become contacts."""
        clients = [CLIENTS[0], CLIENTS[2]]
        for client in clients:
            self.log_in(client)
        for client in clients:
            self.apps[client].send(f"<presence type='subscribe' to='{self.accounts[self.contact_side(client)]}'/>")
            for _ in range(2):
                self.reach_contacts()

    def log_in(self, client: str) -> None:
        app = self.apps[client]
        app.log_in()
        self.record(f"{client} logged in")
        # The contact's server gets the presence, asks for the app's interests, and sends the last items.
        for _ in range(2):
            self.ping([(app, self.accounts[self.contact_side(client)])])
        for room in app.rooms.values():
            if room.is_wanted:
                self.join(app, room)

    def lose_clients(self, side: Side) -> None:
        for client, app in self.online().items():
            if side_of(client) == side:
                app.disconnect()
                self.record_departure(client)

    def record_departure(self, client: str) -> None:
        self.record(f"{client} logged out")
        for jid, room in self.apps[client].rooms.items():
            if room.is_wanted:
                self.record(f"{client} left {jid}")

    def join(self, app: App, room: RoomView) -> None:
        app.join(room)
        # The first response follows the room's presence, and the second the archive.
        for _ in range(2):
            self.ping([(app, room.jid)])

    def act(self, action: Action) -> None:
        """Returns when the action has reached its recipient's server, or has failed to."""
        client, app, contact = action.client, self.apps[action.client], self.contact_side(action.client)
        self.step += 1
        if action.room:
            self.act_in_room(action, app, app.rooms[self.rooms[action.room]])
            return
        match action.verb:
            case Verb.LOG_IN:
                self.log_in(client)
                return
            case Verb.LOG_OUT:
                self.ping([(app, app.account)])
                app.log_out()
                if not self.wait(lambda: not app.client, TIMEOUT_SECONDS):
                    raise TimeoutError("the server does not close its stream")
                self.record_departure(client)
                return
            case Verb.CHANGE_STATUS:
                app.show_status(f"status{self.step}")
            case Verb.CHAT:
                text = f"chat{self.step}"
                # While ejabberd cannot connect, it drops a few messages without an error. The near server never sees
                # them, because the link stays down until the ping below has returned.
                if not (self.outage and contact == Side.NEAR and app.server.name == "ejabberd"):
                    self.chats[contact].add(text)
                self.record(text)
                app.send(f"<message type='chat' id='{text}' to='{self.accounts[contact]}'>"
                         f"<body>{text}</body></message>")
            case Verb.ADD_DEVICE:
                self.devices[side_of(client)].append(str(self.step))
                self.record(f"{app.account} published")
                app.publish_devices(self.devices[side_of(client)])
                self.ping([(app, app.account)])
        self.ping([(app, self.accounts[contact])])

    def act_in_room(self, action: Action, app: App, room: RoomView) -> None:
        # The app may have been kicked.
        self.ping([(app, app.account)])
        match action.verb:
            case Verb.JOIN:
                self.join(app, room)
                return
            case Verb.LEAVE if room.is_wanted:
                app.leave(room)
                self.record(f"{action.client} left {room.jid}")
            case Verb.POST if room.address:
                for text in (f"post{self.step}.{number}" for number in range(HISTORY_LENGTH + 1)):
                    self.record(text)
                    app.send(f"<message type='groupchat' id='{text}' to='{room.jid}'><body>{text}</body></message>")
            case Verb.KICK if room.address:
                victim = CLIENTS[2 if side_of(action.client) == Side.NEAR else 0]
                suffix = ASSIGNED_SUFFIX if room.address.endswith(ASSIGNED_SUFFIX) else ""
                item = f"<item nick='{self.apps[victim].nickname}{suffix}' role='none'/>"
                app.request("set", f"<query xmlns='{MUC}#admin'>{item}</query>", room.jid)
        self.ping([(app, room.jid)])

    def check_rooms(self) -> Iterator[Complaint]:
        """Each app asks whether it is still in its rooms (XEP-0410), and joins them again if it is not.

        Stentor asks the far room by itself. An app would do so only minutes later, so here it waits to be told.
        """
        views = [(client, app, room) for client, app in self.online().items() for room in app.rooms.values()
                 if room.is_wanted]
        responses = self.ping([(app, room.address or room.jid) for _, app, room in views])
        for (client, app, room), response in zip(views, responses, strict=True):
            is_lost = response.get("type") == "error" and not has_condition(response, UNREACHABLE)
            if room.address and is_lost and app.server.name == "Stentor" and room.jid == self.rooms[Side.FAR]:
                yield Complaint(client, "removal", "is not told that the far room has lost it")
            elif room.is_wanted and (is_lost or not room.address):
                self.join(app, room)

    def complaints(self) -> set[Complaint]:
        """What the apps that are online show wrongly, after they have checked their rooms."""
        found = set(self.check_rooms())
        self.reach_contacts()
        for client in self.online():
            parts = [self.contact_faults(client), *(self.room_faults(client, side) for side in Side)]
            found.update(Complaint(client, subject, text) for subject, text in itertools.chain(*parts))
        return found

    def contact_faults(self, client: str) -> Iterator[tuple[str, str]]:
        app, contact = self.apps[client], self.contact_side(client)
        account = self.accounts[contact]
        for name, other in self.apps.items():
            is_shown = f"{account}/{other.resource}" in app.online
            if side_of(name) == contact and is_shown and not other.client:
                yield name, f"shows {name} as online, who logged out {self.times[f'{name} logged out']}"
            elif side_of(name) == contact and not is_shown and other.client:
                yield name, f"shows {name} as offline, who logged in {self.times[f'{name} logged in']}"
        if app.devices.get(account, []) != self.devices[contact]:
            published = self.times[f"{account} published"]
            yield f"devices {self.devices[contact]}", f"lacks the device list that was published {published}"
        for text in self.chats[side_of(client)].difference(*(other.chats for other in self.apps.values())):
            yield text, f"lacks a chat message that was sent {self.times[text]}, and did not return"

    def room_faults(self, client: str, side: Side) -> Iterator[tuple[str, str]]:
        jid, name = self.rooms[side], f"the {side.value} room"
        room = self.apps[client].rooms[jid]
        if room.is_wanted != bool(room.address):
            yield jid, f"cannot enter {name}" if room.is_wanted else f"is in {name} against its will"
        if not (room.is_wanted and room.address):
            return
        for text in room.posted - room.texts:
            yield text, f"lacks a message of {name} that was written {self.times[text]}"
        for other in self.apps.keys() - {client}:
            is_shown = self.apps[other].nickname in room.occupants
            is_there = bool(self.apps[other].rooms[jid].address)
            if is_shown and not is_there:
                left = self.times.get(f"{other} left {jid}", "by a kick")
                yield f"{other} in {jid}", f"shows {other} in {name}, who left it {left}"
            elif is_there and not is_shown:
                yield f"{other} in {jid}", f"does not show {other} in {name}"
