"""The people of a story, their devices, and what each device has to show."""

import contextlib
import dataclasses
import time
import traceback

from system import until
from view import Message, View

# Seconds without a request after which the apps count as idle.
QUIET_TIME = 1.5


@dataclasses.dataclass(eq=False)
class Person:
    jid: str
    name: str
    devices: list[Device] = dataclasses.field(default_factory=list)

    @property
    def app(self):
        """The app that the person uses."""
        return self.devices[0].app


@dataclasses.dataclass(eq=False)
class Device:
    person: Person
    app: object
    is_running: bool = False
    chats: set[str] = dataclasses.field(default_factory=set)
    rooms: set[str] = dataclasses.field(default_factory=set)
    messages: list[Message] = dataclasses.field(default_factory=list)

    def __str__(self):
        return f"{self.person.jid.partition('@')[0]}'s {self.app.name}"


def is_room(jid):
    return "@rooms." in jid


class World:
    def __init__(self, server, folder, screenshots):
        self.server = server
        self.folder = folder
        self.screenshots = screenshots
        self.people = []
        # The members of each group, by its id. Two friends are a group too.
        self.groups = {}
        # The people who reach only those in their own groups.
        self.restricted = set()
        # The disabled and deleted people, whom their groups put on no contact list.
        self.dormant = set()
        self.friends = set()
        self.failures = []
        self.steps = 0
        # The differences that were reported, and for which no later step waits.
        self.known = set()

    def add_person(self, username, name):
        self.people.append(Person(f"{username}@{self.server.domain}", name))
        return self.people[-1]

    def add_device(self, person, app):
        person.devices.append(Device(person, app))
        return person.devices[-1]

    def running(self):
        return [device for person in self.people for device in person.devices if device.is_running]

    def start(self, *devices):
        for device in devices:
            device.app.start()
            device.is_running = True
        for device in devices:
            until(f"the login of {device}", device.app.is_ready)

    def stop(self, *devices):
        for device in devices:
            device.app.stop()
            device.is_running = False
            if not device.app.keeps_chats:
                device.chats.clear()

    def enter(self, room, *people):
        for person in people:
            for device in person.devices:
                device.rooms.add(room)

    def leave(self, room, *people):
        for person in people:
            for device in person.devices:
                device.rooms.discard(room)

    def deliver(self, devices, message):
        for device in devices:
            device.messages.append(message)
            if not is_room(message.chat):
                device.chats.add(message.chat)

    def expect(self, sender, to, text, is_encrypted=True):
        """Expects a message to a person or a room on all devices that have to get it."""
        if isinstance(to, Person):
            self.deliver(sender.devices, Message(to.jid, text, is_encrypted))
            self.deliver(to.devices, Message(sender.jid, text, is_encrypted))
            return
        for person in self.people:
            if any(to in device.rooms for device in person.devices):
                self.deliver(person.devices, Message(to, text, is_encrypted))

    def say(self, sender, to, text, is_encrypted=True):
        """Sends a message, and waits until the apps show it."""
        sender.app.send(to.jid if isinstance(to, Person) else to, text, is_encrypted)
        self.expect(sender, to, text, is_encrypted)
        self.settle()

    def replace(self, text, correction):
        """Expects a correction of a message, or with `None` its retraction."""
        for person in self.people:
            for device in person.devices:
                corrected = [one._replace(text=correction) if one.text == text else one for one in device.messages]
                device.messages = [one for one in corrected if one.text is not None]

    def expected_view(self, device):
        person = device.person
        colleagues = {other for members in self.groups.values() if person in members for other in members}
        colleagues -= {person, *self.dormant}
        friends = {other for other in self.people if frozenset((person, other)) in self.friends}
        reachable = colleagues | {other for other in friends if not {person, other} & self.restricted}
        return View(
            chats=device.chats,
            rooms=device.rooms,
            contacts={other.jid: other.name for other in colleagues | friends},
            online={other.jid for other in reachable if any(one.is_running for one in other.devices)},
            messages=device.messages,
        )

    def differences(self, device):
        shown, expected = device.app.view(), self.expected_view(device)
        # Apps differ in whether they keep the history of a room that they have left.
        for view in (shown, expected):
            view.messages = [one for one in view.messages if one.chat in device.rooms or not is_room(one.chat)]
        return {f"{device} {difference}" for difference in shown.differences(expected)} - self.known

    def settle(self):
        """Waits until each app shows what it has to. Otherwise the differences are failures of the step."""
        differences = set()

        def agrees():
            differences.clear()
            for device in self.running():
                differences.update(self.differences(device))
            return not differences

        with contextlib.suppress(TimeoutError):
            until("the apps", agrees)
        self.known |= differences
        for difference in sorted(differences):
            self.fail(difference)

    def wait_until_idle(self):
        counts, since = None, 0

        def is_idle():
            nonlocal counts, since
            latest = [device.app.request_count() for device in self.running()]
            if latest != counts:
                counts, since = latest, time.monotonic()
            return time.monotonic() > since + QUIET_TIME

        until("an end of the apps' requests", is_idle)

    def fail(self, what):
        print(f"  FAILED: {what}")
        self.failures.append(what)

    @contextlib.contextmanager
    def step(self, title):
        """Checks all apps after a step. The story goes on after a failure, so that one run shows all."""
        self.steps += 1
        print(f"{self.steps}. {title}")
        try:
            yield
            self.settle()
            self.wait_until_idle()
            self.settle()
        except (TimeoutError, RuntimeError, AssertionError) as error:
            place = next(
                frame for frame in reversed(traceback.extract_tb(error.__traceback__)) if frame.name != "until"
            )
            self.fail(f"{type(error).__name__} in {place.name}: {error}")
        if self.screenshots:
            for device in self.running():
                device.app.screenshot(
                    self.screenshots / f"{self.steps:02} {device}".replace("'s", "").replace(" ", "-")
                )
