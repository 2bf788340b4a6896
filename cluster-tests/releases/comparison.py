"""Plays generated sequences on a release and on another program, and reports where the results differ.

A failure is shrunk to the steps that it needs. `../sessions/sequences.py` describes the steps.
"""

import argparse
import functools
import gzip
import json
import math
import os
import random
import re
import sys
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

import corrections
import description
import observations
import sequence_player
from isolation import CONCURRENCY, run_isolated
from session import HERE, Release

# isort: split
import sequences

Sequence = dict[str, Any]
Results = list[dict[str, Any]]
RECORDING = HERE / "sequences.jsonl.gz"
RECORDED_SEEDS = 8
# Roughly, with the opening and the final reads.
STEPS_PER_SEQUENCE = 100
# Entities run side by side, so a step can have two right results. A difference counts if all these plays have it.
PLAYS_MAX = 3
# A sequence is recorded only if so many plays of the release agree.
RECORDING_PLAYS = 6
SHOWN_MAX = 900
keys = functools.cache(sequence_player.new_keys)


@dataclass(frozen=True)
class Difference:
    # The step's index.
    at: int
    line: str

    def kind(self) -> str:
        """The line without the names and values, which change while a sequence is shrunk."""
        path, _, rest = self.line.partition(": ")
        words = re.findall(r'"(?:<|type|hook|@subscription)": "([\w.-]+)"', rest)
        place = re.sub(r"\w+/(desk|phone-\d)", "device", path).partition(" > ")[2]
        return " ".join([place, rest.split()[0], *words[:2]])


def label(step: dict[str, Any]) -> str:
    return step.get("operation") or step.get("action") or next(iter(step))


def setup_of(sequence: Sequence) -> str:
    return ("app" if sequence["is_for_app"] else "default") + (" with a script" if sequence["has_script"] else "")


def play(program: str, commit: str, sequence: Sequence, upgrade: dict[str, Any] | None = None) -> Results:
    job = {"program": program, "commit": commit, "sequence": sequence, "keys": keys(), "upgrade": upgrade}
    return run_isolated("sequence_player.py", f"seed {sequence['seed']} on {program}", job)


def differences(sequence: Sequence, old: Results, new: Results) -> list[Difference]:
    found = [Difference(at, line) for at, (step, *pair) in enumerate(zip(sequence["steps"], old, new, strict=True))
             for line in observations.differences(*pair, f"{setup_of(sequence)} > {label(step)}")]
    # An event may wait for the next write of its account, and then comes in a later step.
    for missing in [one for one in found if " > events: missing " in one.line]:
        further = " > events: further " + missing.line.partition(": missing ")[2]
        if moved := next((one for one in found if one.line.endswith(further)), None):
            found.remove(missing)
            found.remove(moved)
    return found


@dataclass
class Verdict:
    # The number of steps that were compared.
    steps: int
    unexplained: list[Difference] = field(default_factory=list)
    # The names of the corrections that explain the other differences.
    corrected: set[str] = field(default_factory=set)


def verdict_of(sequence: Sequence, old: Results, new: Results) -> Verdict:
    verdict = Verdict(len(sequence["steps"]))
    for difference in differences(sequence, old, new):
        end = difference.at + 1
        history = corrections.History(sequence["steps"][:end], old[:end], new[:end])
        explaining = (one for one in corrections.CORRECTIONS if one.explains(difference.line, history))
        correction = next(explaining, None)
        if correction is None:
            verdict.unexplained.append(difference)
            continue
        verdict.corrected.add(correction.name)
        if correction.diverges:
            earlier = [one for one in verdict.unexplained if one.at < difference.at]
            return Verdict(difference.at, earlier, verdict.corrected)
    return verdict


def judge(sequence: Sequence, play_old: Callable[[], Results], play_new: Callable[[], Results], plays: int) -> Verdict:
    """The best verdict among all pairs of plays. It plays again only while there is an unexplained difference."""
    olds, news = [], []
    for _ in range(plays):
        olds.append(play_old())
        news.append(play_new())
        verdicts = (verdict_of(sequence, old, new) for old in olds for new in news)
        best = min(verdicts, key=lambda verdict: len(verdict.unexplained))
        if not best.unexplained:
            break
    return best


@dataclass(frozen=True)
class Pair:
    """A release with its program, and the program that it judges."""

    commit: str
    old: str
    new: str

    def play(self, program: str, sequence: Sequence) -> Results:
        """Two of three seeds upgrade to the program at their first restart, and one of these finishes the upgrade."""
        if sequence["seed"] % 3 and any("restart" in step for step in sequence["steps"]):
            return play(self.old, self.commit, sequence, {"program": program, "is_finished": sequence["seed"] % 3 == 2})
        return play(program, self.commit, sequence)

    def judge(self, sequence: Sequence, plays: int) -> Verdict:
        return judge(sequence, lambda: self.play(self.old, sequence), lambda: self.play(self.new, sequence), plays)

    def shrink(self, sequence: Sequence, difference: Difference) -> tuple[Sequence, Difference]:
        """Leaves out ever shorter runs of steps, as long as the last step keeps its kind of difference."""
        *steps, last = sequence["steps"][:difference.at + 1]
        length = len(steps)
        while length > 1 and steps:
            length = (length + 1) // 2
            for end in range(len(steps), 0, -length):
                shorter = steps[:max(0, end - length)] + steps[end:]
                found = self.judge(sequence | {"steps": [*shorter, last]}, plays=1).unexplained
                if same := [one for one in found if one.at == len(shorter) and one.kind() == difference.kind()]:
                    steps, difference = shorter, same[0]
        return sequence | {"steps": [*steps, last]}, difference


def report(sequence: Sequence, found: list[Difference], with_steps: bool) -> None:
    print(f"seed {sequence['seed']}:")
    for at, step in enumerate(sequence["steps"][:found[-1].at + 1]):
        lines = [one.line[:SHOWN_MAX] for one in found if one.at == at]
        if with_steps or lines:
            print(f"{at:4} {json.dumps(step)}", *lines, sep="\n       ", flush=True)


def generate(seed: int) -> Sequence:
    return sequences.generate(seed, description.released())


def compare(pair: Pair, first_seed: int, steps_min: int, shrunk_max: int) -> int:
    """Plays new sequences on both programs. Returns the number of those with an unexplained difference."""
    print(f"from the seed {first_seed}", flush=True)
    seed, steps, failures, corrected = first_seed, 0, [], Counter()
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        # A correction can end a comparison early, so a further round may be needed.
        while steps < steps_min:
            count = math.ceil((steps_min - steps) / STEPS_PER_SEQUENCE)
            series = [generate(one) for one in range(seed, seed + count)]
            seed += count
            verdicts = pool.map(lambda one: pair.judge(one, PLAYS_MAX), series)
            for sequence, verdict in zip(series, verdicts, strict=True):
                steps += verdict.steps
                corrected.update(verdict.corrected)
                if verdict.unexplained:
                    report(sequence, verdict.unexplained, with_steps=False)
                    failures.append((sequence, verdict.unexplained[0]))
        by_kind = {difference.kind(): (sequence, difference) for sequence, difference in reversed(failures)}
        for sequence, difference in pool.map(lambda one: pair.shrink(*one), list(by_kind.values())[:shrunk_max]):
            print("shrunk from ", end="")
            report(sequence, [difference], with_steps=True)
    for name, count in corrected.most_common():
        print(f"corrected in {count} sequences: {name}")
    print(f"compared {steps} steps")
    print(f"{seed - first_seed - len(failures)} passed, {len(failures)} failed, 0 skipped")
    return len(failures)


def record(program: str, commit: str) -> None:
    """Replaces the recording. It has the steps too, so that the generator can change."""
    lines = []
    for seed in range(10 * RECORDED_SEEDS):
        if seed % 4 != len(lines) % 4:
            continue
        sequence = generate(seed)
        first, *others = (play(program, commit, sequence) for _ in range(RECORDING_PLAYS))
        if not any(differences(sequence, first, other) for other in others):
            lines.append(json.dumps({"commit": commit, "sequence": sequence, "results": first}) + "\n")
        if len(lines) == RECORDED_SEEDS:
            break
    RECORDING.write_bytes(gzip.compress("".join(lines).encode(), mtime=0))
    print(f"recorded {len(lines)} sequences")


def replay(program: str) -> int:
    """Plays the recorded sequences. Returns the number of failures."""
    recorded = list(map(json.loads, gzip.decompress(RECORDING.read_bytes()).splitlines()))

    def judge_one(one: dict[str, Any]) -> Verdict:
        play_new = functools.partial(play, program, one["commit"], one["sequence"])
        return judge(one["sequence"], lambda: one["results"], play_new, PLAYS_MAX)

    misquotes = list(corrections.misquoted(Release(recorded[0]["commit"])))
    print(*misquotes, sep="\n", end="\n" if misquotes else "")
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        verdicts = list(pool.map(judge_one, recorded))
    failed = 0
    for one, verdict in zip(recorded, verdicts, strict=True):
        if verdict.unexplained:
            report(one["sequence"], verdict.unexplained, with_steps=True)
            failed += 1
    print(f"{len(recorded) - failed} passed, {failed + len(misquotes)} failed, 0 skipped")
    return failed + len(misquotes)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the release, by seven digits of its commit")
    parser.add_argument("old", type=os.path.abspath, help="the release's program")
    parser.add_argument("new", type=os.path.abspath, help="the program that it judges")
    parser.add_argument("--first-seed", type=int, default=random.randrange(10**8), help="by default a random one")
    parser.add_argument("--steps", type=int, default=20_000, help="1 plays only the first seed")
    parser.add_argument("--shrink", type=int, default=2, help="the number of failures that are shrunk")
    options = parser.parse_args()
    pair = Pair(options.commit, options.old, options.new)
    sys.exit(bool(compare(pair, options.first_seed, options.steps, options.shrink)))


if __name__ == "__main__":
    main()
