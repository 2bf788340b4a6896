"""The fleet of docs/devices.md. Each API call is sent twice, and each notification and event must be expected."""

import contextlib
import itertools
import json
import re
from collections import defaultdict
from pathlib import Path
from typing import Any

from bench import ROOT, Bench
from deployment import wait_for
from devices import Device, compile_device, described
from product.link import DOWN, UP, Link
from product.product import PLACES, Product, play, selected
from product.record import eventually

MANUAL = (ROOT / "docs/devices.md").read_text()
LIBRARIES = ["smack", "xmpp.js"]
COMMANDS, POSITIONS, ALARMS = "commands/van-7", "positions/van-7", "alarms"
# The notifications that wait for an account. It is less than the default, to save time.
QUEUE = 20


def name_of(item: str) -> str:
    """The node and the id, by which a device recognises a repeat."""
    return " ".join(item.split()[:2])


class Fleet(Product):
    """The servers, the backend and the devices. Its methods return items as lines of a `Record`."""

    def __init__(self, bench: Bench, ending: contextlib.ExitStack, library: str, place: str) -> None:
        self.offline_messages: defaultdict[str, list[str]] = defaultdict(list)
        self.numbers = itertools.count(1)
        setup = MANUAL.partition("## Add a van")[0]
        events = re.findall(r'`("\w+\.\w+")`', setup)
        changes = {
            "pubsub = false": "pubsub = true",
            "events = [": f"events = [{', '.join(events)}, ",
            "[limits]": f"[limits]\noffline_messages_max = {QUEUE}",
        }
        super().__init__(bench, ending, place, changes, doomed="van-7@localhost")
        if library == "smack":
            self.program = compile_device(self.folder, self.certificate)
        else:
            self.program = self.node(str(Path(__file__).with_name("device.mjs")))
        # The member that will be killed serves both vans, and has their connections.
        names = (f"van-{number}" for number in itertools.count(8))
        self.other_name = next(name for name in names if self.servers.member_of(f"{name}@localhost") is self.victim)

    def note(self, kind: str, data: Any) -> None:
        match kind:
            case "item.published":
                self.events[data.node].lines.append(described(data.node, data.item_id, data.xml))
            case "notification.outcome":
                doubt = ", may have arrived" if data.may_have_arrived and data.outcome != "delivered" else ""
                self.events[f"{data.node} {data.item_id}"].lines.append(f"{data.subscriber} {data.outcome}{doubt}")
            case "notification.gap":
                self.events[f"gaps of {data.subscriber}"].lines.append(data.node)
            case "message.offline":
                self.offline_messages[data.account].append(data.xml)
            case _:
                super().note(kind, data)

    def start(self, account: str, name: str = "box") -> Device:
        member = self.victim if account.startswith("van-") else self.survivor
        link = Link(self.ending, lambda: self.servers.live(member).server.port)
        command = [*self.program, account, name, self.backend.login_token(account)]
        device = Device(self.ending, account, command, link, self.folder)
        self.clients.append(device)
        device.start()
        self.events[device.jid].expect(f"{name} online")
        return device

    def add_van(self, name: str, *, only_nodes: bool = False) -> None:
        """Makes the calls with which the manual adds a van."""
        manual = MANUAL.replace("van-7", name)
        examples = re.findall(r"^api (\S+) '(.*?)'$", manual, re.MULTILINE | re.DOTALL)
        calls = [(operation, text) for operation, text in examples if name in text and operation != "node.publish"]
        assert [operation for operation, _ in calls] == ["user.add", "node.set", "node.set"], calls
        for operation, text in calls[1:] if only_nodes else calls:
            self.call(operation, **json.loads(text), repeat=409 if operation == "user.add" else 200)

    def set_node(self, node: str, **fields: Any) -> None:
        assert not self.call("node.set", node=node, **fields).warnings

    def items(self, node: str, **fields: Any) -> list[str]:
        return [described(node, item.id, item.xml) for item in self.call("node.items", node=node, **fields).entries]

    def command(self, name: str, node: str = COMMANDS) -> str:
        xml = f"<{name} xmlns='urn:example:fleet'/>"
        fields = {"from": "hq@localhost", "node": node, "xml": xml, "idempotency_key": f"key-{next(self.numbers)}"}
        item = described(node, self.call("node.publish", **fields).id, xml)
        self.events[node].expect(item)
        return item

    def retract(self, command: str) -> None:
        """Sends the manual's request."""
        [request] = [xml for xml in re.findall(r"<iq .*?</iq>", MANUAL, re.DOTALL) if "<retract " in xml]
        request = re.sub(r"<item id='.*?'", f"<item id='{command.split()[1]}'", request)
        self.call("stanza.send", **{"from": "hq@localhost", "xml": request})
        assert command not in self.items(COMMANDS)

    def expect_outcome(self, outcome: str, *commands: str, subscriber: str = "van-7@localhost") -> None:
        for command in commands:
            self.events[name_of(command)].expect(f"{subscriber} {outcome}")

    def connections(self, device: Device) -> int:
        return sum(session.is_online for session in self.call("session.list", accounts=[device.jid]).entries)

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

    def wake_count(self, command: str, account: str = "van-7@localhost") -> int:
        """How many events `message.offline` the command has caused."""
        item = re.compile(f"""id=['"]{command.split()[1]}['"]""")
        return sum(bool(item.search(xml)) for xml in self.offline_messages[account])


class Story(Fleet):
    """`van` is van-7, and `other` a second van. Dora and Erik are dispatchers, and Carol is a customer."""

    def van_carries_out(self, *commands: str) -> None:
        self.van.seen.expect(*commands)
        self.expect_outcome("delivered", *commands)

    def exchange(self) -> None:
        """A command and a position arrive. Anything that was sent before would arrive ahead of them."""
        self.last_command = self.command("report")
        self.van_carries_out(self.last_command)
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
        written = self.command("unlock")
        self.events[self.van.jid].expect("box lost")
        stored = self.command("unlock")
        wait_for("the commands to expire", lambda: not self.items(COMMANDS))
        self.set_node(COMMANDS, options=["item_expire=60"])
        wrong = self.command("unlock")
        self.retract(wrong)
        waiting = self.command("honk")
        assert self.items(COMMANDS) == [waiting]
        wait_for("message.offline", lambda: self.wake_count(waiting))
        self.van.link.reset()
        self.van.logins.expect("resumed")
        self.events[self.van.jid].expect("box online")
        # A resumed stream needs a stanza in the place of each command that has ended, for its count.
        self.van.seen.expect("empty", "empty", "empty")
        self.van_carries_out(waiting)
        self.expect_outcome("expired, may have arrived", written)
        self.expect_outcome("expired", stored)
        self.expect_outcome("withdrawn", wrong)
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
        self.van_carries_out(*commands)
        self.expect_outcome("delivered", unacknowledged)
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
        # In a cluster, it depends on their members whether the dispatchers have logged in again.
        self.erik.do("read", POSITIONS, result="not-allowed")
        self.erik.logins.lines.clear()
        dora.logins.lines.clear()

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
        # The last command has had its outcome, and does not come again.
        self.exchange()

    def gates_share_an_account(self) -> None:
        self.call("user.add", jid="gates@localhost", repeat=409)
        for name in ["north", "south"]:
            self.set_node(f"gates/{name}", publishers=["hq@localhost"], subscribers=[f"gates@localhost/{name}"],
                          options=["report_outcomes=true"])
        # This one waits for a gate that has never logged in, while the other gate is connected.
        waiting = self.command("open", "gates/south")
        north = self.start("gates", "north")
        live = self.command("close", "gates/north")
        north.seen.expect(live)
        self.expect_outcome("delivered", live, subscriber="gates@localhost/north")
        self.start("gates", "south").seen.expect(waiting)
        self.expect_outcome("delivered", waiting, subscriber="gates@localhost/south")

    def van_is_parked(self) -> None:
        self.van.do("logout")
        self.events[self.van.jid].expect("box closed")

    def commands_are_retracted(self) -> None:
        wrong = self.command("unlock")
        self.retract(wrong)
        self.expect_outcome("withdrawn", wrong)
        # For this one it is too late, and it keeps its outcome.
        self.retract(self.last_command)

    def commands_fill_the_queue(self) -> None:
        self.waiting = [self.command("honk") for _ in range(QUEUE + 1)]
        self.expect_outcome("dropped", self.waiting.pop(0))
        self.events[f"gaps of {self.van.jid}"].expect(COMMANDS)

    def waking_is_turned_off_and_on(self) -> None:
        self.set_node(COMMANDS, options=["wake_subscribers=false"])
        quiet = self.command("lock")
        self.set_node(COMMANDS, options=["wake_subscribers=true"])
        waking = self.command("honk")
        wait_for("message.offline", lambda: self.wake_count(waking))
        self.van.log_in()
        self.events[self.van.jid].expect("box online")
        self.van.gaps.expect(COMMANDS)
        self.expect_outcome("dropped", *self.waiting[:2])
        self.van_carries_out(*self.waiting[2:], quiet, waking)
        self.exchange()
        assert (self.wake_count(quiet), self.wake_count(waking)) == (0, 1)

    def van_reboots(self) -> None:
        self.van.lose_power()
        command = self.command("lock")
        self.van.start()
        self.van_carries_out(command)
        self.exchange()
        eventually(lambda: self.connections(self.van), 1)
        # Her event is due later than one for the van's old connection would be.
        self.dora.do("logout")
        self.events[self.dora.jid].expect("box closed")

    def alarm_passes_a_full_queue(self) -> None:
        dora = self.dora
        self.set_node(ALARMS, publishers=["hq@localhost"], subscribers=[dora.jid],
                      options=["wake_subscribers=true", "report_outcomes=true"])
        positions = [self.position(self.van) for _ in range(2 * QUEUE)]
        self.events[f"gaps of {dora.jid}"].expect(POSITIONS)
        alarm = self.command("fire", ALARMS)
        wait_for("message.offline", lambda: self.wake_count(alarm, dora.jid))
        dora.log_in()
        self.events[dora.jid].expect("box online")
        dora.gaps.expect(POSITIONS)
        dora.seen.expect(*positions[1 - QUEUE:], alarm)
        self.expect_outcome("delivered", alarm, subscriber=dora.jid)
        self.exchange()
        # Neither the positions nor the gap have woken her.
        assert len(self.offline_messages[dora.jid]) == 1, self.offline_messages[dora.jid]

    def van_is_retired_and_added_again(self) -> None:
        self.call("node.delete", node=POSITIONS, repeat=404)
        self.dora.seen.expect(f"delete {POSITIONS}")
        self.begin_position(self.van)
        self.van.results.expect("item-not-found")
        # This command still waits when the account is removed.
        self.van.link.silent = {UP, DOWN}
        unanswered = self.command("unlock")
        self.call("node.delete", node=COMMANDS, repeat=404)
        self.call("user.remove", jid=self.van.jid, repeat=404)
        self.events[self.van.jid].expect("box closed", "account.removed")
        self.expect_outcome("withdrawn, may have arrived", unanswered)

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
    Story.gates_share_an_account, Story.van_is_parked, Story.commands_are_retracted, Story.commands_fill_the_queue,
    Story.waking_is_turned_off_and_on, Story.van_reboots, Story.alarm_passes_a_full_queue,
    Story.van_is_retired_and_added_again,
]

if __name__ == "__main__":
    play(Story, STEPS, list(itertools.product(*selected(LIBRARIES, PLACES))))
