"""Generates federated sessions from seeds: what two people do before, during and after the outages of two servers.

Ann has two clients at the near server, and Bob has one at the far server. Each server has a room. All sessions meet the
same outages in the same order, so that many of them can be played at once.
"""

import enum
import random
from dataclasses import dataclass

from generator import CLIENTS


class Side(enum.Enum):
    """The near server is Stentor, or a peer in its place."""

    NEAR = "near"
    FAR = "far"


class Outage(enum.Enum):
    """The link between the servers is down during each of them."""

    LINK = "a broken link"
    FAR_RESTART = "a restart of the far server"
    NEAR_RESTART = "a restart of the near server"

    @property
    def stopped(self) -> Side | None:
        return {Outage.FAR_RESTART: Side.FAR, Outage.NEAR_RESTART: Side.NEAR}.get(self)


class Verb(enum.Enum):
    LOG_IN = "logs in"
    LOG_OUT = "logs out"
    CHANGE_STATUS = "changes the status"
    CHAT = "writes to the contact"
    ADD_DEVICE = "publishes a new device list"
    JOIN = "joins"
    LEAVE = "leaves"
    POST = "writes several messages in"
    KICK = "kicks the contact from"


@dataclass(frozen=True)
class Action:
    client: str
    verb: Verb
    # The server whose room it concerns.
    room: Side | None = None

    def __str__(self) -> str:
        return f"{self.client} {self.verb.value}" + (f" the {self.room.value} room" if self.room else "")


@dataclass(frozen=True)
class Story:
    seed: int
    # The other rooms end with their last occupant.
    persistent_rooms: list[Side]
    # True if the far room gives other nicknames than its occupants ask for. Only Prosody's can.
    assigns_nicknames: bool
    opening: list[Action]
    during: dict[Outage, list[Action]]
    # The logins of a restarted server's clients that return at once.
    returns: dict[Outage, list[Action]]
    after: dict[Outage, list[Action]]

    def __str__(self) -> str:
        parts = {"at first": self.opening}
        for outage in Outage:
            parts[f"during {outage.value}"] = self.during[outage]
            parts[f"at the end of {outage.value}"] = self.returns[outage]
            parts[f"after {outage.value}"] = self.after[outage]
        rooms = [room.value for room in self.persistent_rooms]
        lines = [f"{name}: {', '.join(map(str, actions))}" for name, actions in parts.items() if actions]
        return "\n".join([f"seed {self.seed}, persistent rooms {rooms}, assigned nicknames {self.assigns_nicknames}",
                          *lines])


def side_of(client: str) -> Side:
    return Side.NEAR if client.startswith("ANN") else Side.FAR


class Narrator:
    """Chooses actions that fit the earlier ones."""

    def __init__(self, chance: random.Random) -> None:
        self.chance = chance
        self.online: set[str] = set()
        self.joined: set[tuple[str, Side | None]] = set()

    def record(self, action: Action) -> Action:
        match action.verb:
            case Verb.LOG_IN:
                self.online.add(action.client)
            case Verb.LOG_OUT:
                self.online.remove(action.client)
            case Verb.JOIN:
                self.joined.add((action.client, action.room))
            case Verb.LEAVE:
                self.joined.remove((action.client, action.room))
        return action

    def choices(self, client: str) -> list[Action]:
        """An action that is listed several times is more likely."""
        if client not in self.online:
            return [Action(client, Verb.LOG_IN)]
        verbs = [Verb.LOG_OUT, Verb.LOG_OUT, Verb.LOG_OUT, Verb.CHANGE_STATUS, Verb.CHAT, Verb.CHAT, Verb.ADD_DEVICE,
                 Verb.ADD_DEVICE]
        actions = [Action(client, verb) for verb in verbs]
        for room in Side:
            is_joined = (client, room) in self.joined
            verbs = [Verb.POST, Verb.POST, Verb.POST, Verb.LEAVE, Verb.KICK] if is_joined else [Verb.JOIN] * 2
            actions += [Action(client, verb, room) for verb in verbs]
        return actions

    def actions(self, count_max: int, absent: Side | None = None) -> list[Action]:
        clients = [client for client in CLIENTS if side_of(client) != absent]
        return [self.record(self.chance.choice(self.choices(self.chance.choice(clients))))
                for _ in range(self.chance.randint(1, count_max))]

    def switch(self, side: Side, verb: Verb) -> list[Action]:
        """All clients of one person log out, or one of them logs in."""
        clients = [client for client in CLIENTS if side_of(client) == side]
        if verb == Verb.LOG_IN:
            return [self.record(Action(self.chance.choice(clients), verb))]
        return [self.record(Action(client, verb)) for client in clients if client in self.online]

    def calm_time(self) -> list[Action]:
        """Sometimes the two people miss each other: each acts while the other one is offline."""
        if self.chance.random() < 0.6:
            return self.actions(6)
        first, second = self.chance.sample(list(Side), 2)
        return [*self.switch(second, Verb.LOG_OUT), *self.actions(5, second), *self.switch(first, Verb.LOG_OUT),
                *self.switch(second, Verb.LOG_IN), *self.actions(2, first), *self.switch(first, Verb.LOG_IN)]

    def opening(self) -> list[Action]:
        """Ann's phone and Bob are online already. Most of the time they meet in the rooms."""
        self.online = {CLIENTS[0], CLIENTS[2]}
        joins = [Action(client, Verb.JOIN, room) for client in sorted(self.online) for room in Side]
        self.chance.shuffle(joins)
        return [self.record(join) for join in joins if self.chance.random() < 0.7] + self.calm_time()


def generate(seed: int) -> Story:
    chance = random.Random(seed)
    narrator = Narrator(chance)
    persistent_rooms = [room for room in Side if chance.random() < 0.6]
    story = Story(seed, persistent_rooms, chance.random() < 0.3, narrator.opening(), {}, {}, {})
    for outage in Outage:
        lost = [client for client in sorted(narrator.online) if side_of(client) == outage.stopped]
        story.during[outage] = narrator.actions(3, outage.stopped)
        narrator.online -= set(lost)
        returning = [client for client in lost if chance.random() < 0.7]
        story.returns[outage] = [narrator.record(Action(client, Verb.LOG_IN)) for client in returning]
        story.after[outage] = narrator.calm_time()
    return story
