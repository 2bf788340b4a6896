"""Counts what each operation costs, and fails if a count grows faster than what the operation touches.

    costs.py PROGRAM LOAD_PROGRAM [--all]    with --all, prints each count

It plays the same steps beside N and 10 N unrelated accounts, rooms and nodes. Then it plays those that change a group
or a room with N and 10 N members. The server's clock stands still, so no periodic job adds to a count.
"""

import json
import re
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cost_steps import (
    CONSTANT_IN_MEMBERS,
    GROWS_WITH_UNRELATED,
    NOT_COUNTED,
    SQUARE_IN_MEMBERS,
    member_steps,
    unrelated_steps,
)
from isolation import CONCURRENCY, has_namespaces, run_isolated
from releases import description_of
from sequence_player import Player, Step, new_keys
from session import has_history, previous_release
from verdict import conclude, unexplained

# isort: split
from vocabulary import DOMAIN

UNRELATED, MEMBERS, FACTOR = 30, 8, 10
# Each count, its metric, and by how much it may differ anyway, as when a timer fires one step later.
COUNTS = {
    "rows read": ("stentor_store_rows_read_total", 60),
    "rows written": ("stentor_store_rows_written_total", 30),
    "events": ("stentor_entity_events_total", 30),
    "bytes of events": ("stentor_entity_event_bytes_total", 4_000),
}
# Longer names and more digits make a count grow a little faster.
TOLERANCE = 1.3

Costs = dict[str, dict[str, int]]


class CountingPlayer(Player):
    def counts(self) -> dict[str, int]:
        def read() -> str:
            with urllib.request.urlopen("http://127.0.0.1:5280/metrics") as response:
                return response.read().decode()

        values = dict(line.split() for line in self.server.finish(read).splitlines() if re.match(r"\w+ ", line))
        return {name: int(values[metric]) for name, (metric, _) in COUNTS.items()}

    def play_step(self, step: Step) -> dict[str, Any]:
        before = self.counts()
        result = super().play_step(step)["result"]
        if result and result["status"] != 200:
            sys.exit(f"{step} has failed: {result}")
        return {name: count - before[name] for name, count in self.counts().items()}


def count(programs: list[str], keys: dict[str, str], unrelated: int, steps: list[Step]) -> Costs:
    """The counts of each step that has a name."""
    program, load_program = programs
    with tempfile.TemporaryDirectory() as folder:
        sizes = [f"--{kind}={unrelated}" for kind in ("accounts", "rooms", "nodes")]
        subprocess.run([load_program, "seed", f"--domain={DOMAIN}", *sizes, "--active=0", "--messages=2", "--quiet",
                        f"{folder}/backup"], check=True)
        job = {"program": program, "commit": previous_release(), "keys": keys, "backup": f"{folder}/backup",
               "sequence": {"is_for_app": False, "has_script": False, "steps": steps}}
        counts = run_isolated("costs.py", "counting", job)
    return {step["name"]: one for step, one in zip(steps, counts, strict=True) if "name" in step}


def too_fast(title: str, small: Costs, large: Costs, linear: set[str]) -> Iterator[str]:
    for step, counts in small.items():
        for name, (_, slack) in COUNTS.items():
            line = f"{title} > {step} > {name}: from {counts[name]} to {large[step][name]}"
            if "--all" in sys.argv:
                print(line)
            if large[step][name] > counts[name] * (FACTOR if step in linear else 1) * TOLERANCE + slack:
                yield line


def check(programs: list[str]) -> list[str]:
    keys, steps = new_keys(), unrelated_steps()
    plays = [(UNRELATED * FACTOR, steps), (UNRELATED, steps),
             (MEMBERS * FACTOR, member_steps(MEMBERS * FACTOR)), (MEMBERS * FACTOR, member_steps(MEMBERS))]
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        crowded, quiet, large, small = pool.map(lambda play: count(programs, keys, *play), plays)
    operations = {path.removeprefix("/api/v1/") for path in json.loads(description_of(programs[0]))["paths"]}
    missing = [f"no step counts {name}" for name in sorted(operations - {step.get("operation") for step in steps})]
    lines = [*missing, *too_fast("unrelated", quiet, crowded, set()),
             *too_fast("members", small, large, small.keys() - CONSTANT_IN_MEMBERS)]
    reasons = [*((f"^no step counts {pattern}$", why) for pattern, why in NOT_COUNTED),
               *((f"^unrelated > {pattern} >", why) for pattern, why in GROWS_WITH_UNRELATED),
               *((f"^members > {pattern} >", why) for pattern, why in SQUARE_IN_MEMBERS)]
    return unexplained(lines, reasons, "cost_steps.py")


def main() -> None:
    if sys.argv[1:] == ["play"]:
        print(json.dumps(CountingPlayer(json.load(sys.stdin)).play()))
    elif len(sys.argv) < 3:
        sys.exit(__doc__)
    elif not has_history() or not has_namespaces():
        print("not applicable: it needs the commit of the previous release, and namespaces")
    else:
        conclude(check([str(Path(name).resolve()) for name in sys.argv[1:3]]))


if __name__ == "__main__":
    main()
