"""The fleet of docs/devices.md. Each API call is sent twice, and each notification and event must be expected."""

import contextlib
import itertools
import json
import re
import sys
import traceback
from typing import Any

from backend import Backend
from bench import FAILURES, ROOT, Bench, run, say
from deployment import wait_for
from devices import DOWN, UP, Device, Link, compile_device, described
from installation import Installation

COMMANDS, POSITIONS = "commands/van-7", "positions/van-7"


class Fleet:
    """The servers, the backend and the devices. Its methods return items as lines of a `Record`."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, is_cluster: bool) -> None:
        self.ending, self.folder = ending, bench.place()
        run(bench.stentor, "init", "--for", "app", "--folder", self.folder, "localhost")
        self.backend = Backend(ending, self.folder)
        self.call, self.events = self.backend.call, self.backend.events
        self.servers = Installation(bench, ending, self.folder, self.backend.server_port, is_cluster)
        self.java = compile_device(self.folder, self.folder / "certificates/localhost.crt")
        self.devices: list[Device] = []
        self.numbers = itertools.count(1)
        # The member that will be killed serves both vans, and has their connections.
        self.victim = self.servers.member_of("van-7@localhost")
        names = (f"van-{number}" for number in itertools.count(8))
        self.other_name = next(name for name in names if self.servers.member_of(f"{name}@localhost") is self.victim)
        self.survivor = next((member for member in self.servers.members if member is not self.victim), self.victim)
        self.backend.connect(self.servers.api_ports[self.survivor], self.servers.api_token())

    def start(self, name: str) -> Device:
        member = self.victim if name.startswith("van-") else self.survivor
        link = Link(self.ending, lambda: self.servers.live(member).server.port)
        device = Device(self.ending, self.java, link, name, self.backend.login_token(name), self.folder / f"{name}.log")
        self.devices.append(device)
        device.log_in()
        self.events[device.jid].expect("box online")
        return device

    def add_van(self, name: str, *, only_nodes: bool = False) -> None:
        """Makes the calls with which the manual adds a van."""
        manual = (ROOT / "docs/devices.md").read_text().replace("van-7", name)
        examples = re.findall(r"^api (\S+) '(.*?)'$", manual, re.MULTILINE | re.DOTALL)
        calls = [(operation, text) for operation, text in examples if name in text and operation != "node.publish"]
        assert [operation for operation, _ in calls] == ["user.add", "node.set", "node.set"], calls
        for operation, text in calls[1:] if only_nodes else calls:
            self.call(operation, **json.loads(text), repeat=409 if operation == "user.add" else 200)

    def set_node(self, node: str, **fields: Any) -> None:
        assert not self.call("node.set", node=node, **fields).warnings

    def items(self, node: str, **fields: Any) -> list[str]:
        return [described(node, item.id, item.xml) for item in self.call("node.items", node=node, **fields).entries]

    def command(self, name: str) -> str:
        xml = f"<{name} xmlns='urn:example:fleet'/>"
        fields = {"from": "hq@localhost", "node": COMMANDS, "xml": xml, "idempotency_key": f"key-{next(self.numbers)}"}
        item = described(COMMANDS, self.call("node.publish", **fields).id, xml)
        self.events[COMMANDS].expect(item)
        return item

    def begin_position(self, van: Device) -> str:
        number = next(self.numbers)
        xml = f"<position xmlns='urn:example:fleet' lat='52.{number}' lon='13.40'/>"
        words = f"positions/{van.name}", str(number), xml
        van.begin("publish", *words)
        return described(*words)

    def position(self, van: Device) -> str:
        item = self.begin_position(van)
        van.results.expect("ok")
        self.events[f"positions/{van.name}"].expect(item)
        assert self.items(f"positions/{van.name}", limit=1) == [item]
        return item

    def wake_count(self, command: str) -> int:
        """How many events `message.offline` the command has caused."""
        item = re.compile(f"""id=['"]{command.split()[1]}['"]""")
        return sum(bool(item.search(xml)) for xml in self.backend.offline_messages["van-7@localhost"])

    def assert_nothing_else(self) -> None:
        records = {f"events of {subject}": record for subject, record in list(self.events.items())}
        for device in self.devices:
            records |= {device.name: device.seen, f"repeats of {device.name}": device.repeats}
        unexpected = {name: record.lines for name, record in records.items() if record.lines}
        assert not unexpected, f"unexpected: {unexpected}"


def name_of(item: str) -> str:
    """The node and the id, by which a device recognises a repeat."""
    return " ".join(item.split()[:2])


class Story(Fleet):
    """`van` is van-7, and `other` a second van. Dora and Erik are dispatchers, and Carol is a customer."""

    def exchange(self) -> None:
        """A command and a position arrive. Anything that was sent before would arrive ahead of them."""
        self.last_command = self.command("report")
        self.van.seen.expect(self.last_command)
        self.last_position = self.position(self.van)
        self.dora.seen.expect(self.last_position)

    def vans_are_added(self) -> None:
        for name in ["hq", "dora", "erik", "carol"]:
            self.call("user.add", jid=f"{name}@localhost", repeat=409)
        self.add_van("van-7")
        self.add_van(self.other_name)
        self.van, self.other, self.dora, self.erik = map(self.start, ["van-7", self.other_name, "dora", "erik"])
        self.van.do("find", COMMANDS)
        self.van.do("find", POSITIONS)
        self.exchange()
        # Now there are last items that a repetition could send.
        self.add_van("van-7", only_nodes=True)
        self.exchange()

    def customer_is_refused(self) -> None:
        self.carol = self.start("carol")
        self.carol.do("create", "commands/van-99", result="forbidden")
        for device in [self.carol, self.other, self.van]:
            device.do("publish", COMMANDS, "forged", "<unlock xmlns='urn:example:fleet'/>", result="forbidden")
        self.carol.do("read", POSITIONS, result="not-allowed")
        self.carol.do("subscribe", POSITIONS, result="not-allowed")
        self.dora.do("read", POSITIONS)
        self.exchange()

    def link_flaps(self) -> None:
        for _ in range(3):
            self.van.link.reset()
            self.van.logins.expect("resumed")
        # Her event is due later than one for the van would be.
        self.carol.do("logout")
        self.events[self.carol.jid].expect("box closed")
        self.exchange()

    def link_falls_silent(self) -> None:
        self.set_node(COMMANDS, options=["item_expire=2"])
        self.van.link.silent = {UP, DOWN}
        # The server writes the first one to the connection, and only stores the second.
        self.command("unlock")
        self.events[self.van.jid].expect("box lost")
        self.command("unlock")
        wait_for("the commands to expire", lambda: not self.items(COMMANDS))
        self.set_node(COMMANDS, options=["item_expire=60"])
        waiting = self.command("honk")
        assert self.items(COMMANDS) == [waiting]
        wait_for("message.offline", lambda: self.wake_count(waiting))
        self.van.link.reset()
        self.van.logins.expect("resumed")
        self.events[self.van.jid].expect("box online")
        # A resumed stream needs a stanza in the place of each expired command, for its count.
        self.van.seen.expect("empty", "empty", waiting)
        self.exchange()
        assert self.wake_count(waiting) == 1

    def server_is_killed(self) -> None:
        van, other, dora = self.van, self.other, self.dora
        # The other van's position is stored, but its result is lost.
        other.link.silent = {DOWN}
        unanswered = self.begin_position(other)
        self.events[f"positions/{other.name}"].expect(unanswered)
        dora.seen.expect(unanswered)
        # These positions are acknowledged, and have not reached the dispatcher.
        dora.link.silent = {UP, DOWN}
        positions = [self.position(van) for _ in range(3)]
        # The van carries out a command and publishes, but the server learns of neither.
        van.link.silent = {UP}
        unacknowledged = self.command("lock")
        van.seen.expect(unacknowledged)
        positions.append(self.begin_position(van))
        van.link.silent = {UP, DOWN}
        commands = [self.command("honk") for _ in range(3)]

        self.servers.crash(self.victim)
        van.link.reset()
        dora.link.reset()
        self.servers.wait_until_ready()
        van.logins.expect("new")
        van.seen.expect(*commands)
        assert name_of(unacknowledged) in van.repeats.lines, van.repeats.lines
        van.results.expect("ok")
        # After a new login, Smack also resends requests that had their results. None may be published again.
        self.events[POSITIONS].expect(positions[-1])
        dora.seen.expect(*positions)
        assert self.items(POSITIONS, limit=len(positions)) == positions[::-1]

        self.events[other.jid].expect("box lost")
        other.link.reset()
        other.logins.expect("new")
        other.results.expect("ok")
        self.events[other.jid].expect("box online")
        dora.seen.expect(self.position(other))
        self.exchange()
        # What was acknowledged just before the kill may have come again too.
        van.repeats.lines.clear()
        dora.repeats.lines.clear()

    def dispatcher_is_replaced_and_put_back(self) -> None:
        for old, new in [(self.dora, self.erik), (self.erik, self.dora)]:
            self.set_node(POSITIONS, subscribers=[new.jid], remove=[old.jid])
            old.seen.expect(f"subscription {POSITIONS}")
            new.seen.expect(self.last_position)
            self.last_position = self.position(self.van)
            new.seen.expect(self.last_position)
            old.do("read", POSITIONS, result="not-allowed")
        self.exchange()

    def rights_are_removed_and_given_again(self) -> None:
        for node in [COMMANDS, POSITIONS]:
            self.set_node(node, remove=[self.van.jid])
        self.van.seen.expect(f"subscription {COMMANDS}")
        self.van.do("read", COMMANDS, result="not-allowed")
        self.begin_position(self.van)
        self.van.results.expect("forbidden")
        self.add_van("van-7", only_nodes=True)
        # A new subscriber gets the last item.
        self.van.repeats.expect(name_of(self.last_command))
        self.exchange()

    def waking_is_turned_off_and_on(self) -> None:
        self.van.do("logout")
        self.events[self.van.jid].expect("box closed")
        self.set_node(COMMANDS, options=["wake_subscribers=false"])
        quiet = self.command("lock")
        self.set_node(COMMANDS, options=["wake_subscribers=true"])
        waking = self.command("honk")
        wait_for("message.offline", lambda: self.wake_count(waking))
        self.van.log_in()
        self.events[self.van.jid].expect("box online")
        self.van.seen.expect(quiet, waking)
        self.exchange()
        assert (self.wake_count(quiet), self.wake_count(waking)) == (0, 1)

    def van_is_retired_and_added_again(self) -> None:
        self.call("node.delete", node=POSITIONS, repeat=404)
        self.dora.seen.expect(f"delete {POSITIONS}")
        self.begin_position(self.van)
        self.van.results.expect("item-not-found")
        # This command still waits when the account is removed.
        self.van.link.silent = {UP, DOWN}
        self.command("unlock")
        self.call("node.delete", node=COMMANDS, repeat=404)
        self.call("user.remove", jid=self.van.jid, repeat=404)
        self.events[self.van.jid].expect("box closed", "account.removed")

        self.add_van("van-7")
        assert self.items(COMMANDS) == self.items(POSITIONS) == []
        # The old device returns with its old token.
        self.van.link.reset()
        self.van.logins.expect("credentials-expired")
        self.van = self.start("van-7")
        self.exchange()


STEPS = [
    Story.vans_are_added, Story.customer_is_refused, Story.link_flaps, Story.link_falls_silent, Story.server_is_killed,
    Story.dispatcher_is_replaced_and_put_back, Story.rights_are_removed_and_given_again,
    Story.waking_is_turned_off_and_on, Story.van_is_retired_and_added_again,
]


def play(bench: Bench, place: str) -> None:
    with contextlib.ExitStack() as ending:
        story = Story(bench, ending, is_cluster=place == "cluster")
        try:
            for step in STEPS:
                say(f"{place}: {step.__name__.replace('_', ' ')}")
                step(story)
                story.assert_nothing_else()
        except FAILURES:
            for member in story.servers.members:
                print(f"{member.server.folder.name}:\n{member.log()}", file=sys.stderr)
            for log in story.folder.glob("*.log"):
                print(f"{log.stem}:\n{log.read_text()[-1000:]}", file=sys.stderr)
            raise


def main() -> None:
    places = sys.argv[1:] or ["server", "cluster"]
    assert set(places) <= {"server", "cluster"}, "the arguments are `server` and `cluster`"
    failed = 0
    with contextlib.ExitStack() as ending:
        bench = Bench(ending, needs_load=False)
        for place in places:
            try:
                play(bench, place)
            except FAILURES:
                failed += 1
                print(f"failed: {place}\n{traceback.format_exc()}", flush=True)
    print(f"{len(places) - failed} passed, {failed} failed, 0 skipped")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
