"""Runs the programs that were written for the previous release against this server, and compares what the results mean.

    releases.py check PROGRAM [PATTERN]    plays the sessions whose name matches the pattern
    releases.py describe PROGRAM           compares the program's OpenAPI file with that of the release
    releases.py replay PROGRAM             plays the generated sequences that the release has recorded
    releases.py complete PROGRAM           names the operations, events, warnings and notices that no session reaches
    releases.py record PROGRAM [PATTERN]   replaces the recordings with those of the release's own program
    releases.py install                    installs the packages of the release's examples
"""

import functools
import json
import os
import re
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import accepted
import alerts
import backends
import commands
import comparison
import completeness
import description
import hooks
import meaning
import notices
import operations
import result_warnings
import samples
import stanzas
from isolation import CONCURRENCY, has_namespaces, run_isolated
from session import HERE, NextRelease, Release, Session, has_history, previous_release
from verdict import conclude, unexplained

# isort: split
import sequences

RECORDING = HERE / "sessions.jsonl"
# Together, these sessions reach everything.
TOURS = {
    "operations": operations.play,
    "warnings": result_warnings.play,
    "bucket": result_warnings.play_bucket,
    "notices": notices.play,
    "group notices": notices.play_group,
    "alerts": alerts.play_single,
    "cluster": alerts.play_cluster,
    "slow database": alerts.play_slow_database,
}
# The label of the line that has what a session has reached.
REACHED = "reached"


def sessions_of(release: Release) -> dict[str, Callable[[Session], None]]:
    sessions: dict[str, Callable[[Session], None]] = {
        "stanzas": stanzas.play,
        "commands": commands.play_own,
        "manual": functools.partial(commands.play_manual, is_json=False),
        "manual with --json": functools.partial(commands.play_manual, is_json=True),
        "backend": backends.play,
        "tutorial": samples.play_tutorial,
        "messenger": samples.play_messenger,
        **TOURS,
    }
    return sessions | {name: functools.partial(hooks.play, text=text)
                       for name, text in hooks.scripts_of(release).items()}


def play_here(job: dict[str, Any]) -> None:
    """Plays a session in the current folder, and prints what has come of it."""
    release = Release(job["commit"]) if job["commit"] else NextRelease()
    session = Session(job["name"], release, job["program"], job.get("recorded"))
    session.keeps_results = bool(job["commit"])
    (sessions_of(release) | {"description": description.play})[session.name](session)
    if not session.results:
        sys.exit("the session has no result")
    print(json.dumps({"results": session.results, "differences": list(session.differences()),
                      REACHED: sorted(session.reached)}))


def play_isolated(**job: Any) -> dict[str, Any]:
    return run_isolated("releases.py", f"{job['commit'] or 'next release'} > {job['name']}", job)


def description_of(program: str, commit: str | None = None) -> str:
    return play_isolated(commit=commit, name="description", program=program)["results"]["file"]


def record(program: str, pattern: str = "") -> None:
    """Each session is played twice, so that what is random shows."""
    commit = previous_release()
    release = Release(commit)
    samples.install(release)

    def record_one(name: str) -> dict[str, Any]:
        if not re.search(pattern, name):
            return recordings().get(name, {})
        first, second = (play_isolated(commit=commit, name=name, program=program) for _ in range(2))
        one, other = first["results"], second["results"]
        if any(one[label] != other[label] for label in one if label.startswith("all ")):
            print(f"{name}: two runs had different messages or events", file=sys.stderr)
        return meaning.common(one, other) | ({REACHED: first[REACHED]} if first[REACHED] else {})

    names = list(sessions_of(release))
    with ThreadPoolExecutor(4 * CONCURRENCY) as pool:
        lines = [json.dumps([name, label, result], sort_keys=True) + "\n"
                 for name, results in zip(names, pool.map(record_one, names), strict=True)
                 for label, result in results.items()]
    RECORDING.write_text("".join(lines))
    print(f"recorded {len(lines)} results of {len(names)} sessions")
    description.RECORDING.write_text(description_of(program, commit) + "\n")
    if re.search(pattern, "sequences"):
        comparison.record(program, commit)


def recordings() -> dict[str, dict[str, Any]]:
    """The results of each session, by its name."""
    sessions: dict[str, dict[str, Any]] = {}
    for line in RECORDING.read_text().splitlines():
        name, label, result = json.loads(line)
        sessions.setdefault(name, {})[label] = result
    return sessions


def describe(program: str) -> None:
    current = json.loads(description_of(program))
    breaks = description.breaks(description.released(), current)
    conclude([*unexplained(breaks, accepted.DESCRIPTIONS, "accepted.py"), *description.misjudged_plants(current)])


def complete(program: str) -> None:
    """The recording must have all that its release has, and today's sessions all that the program has."""
    recorded = recordings()
    reached = [one for name in TOURS for one in recorded.get(name, {}).get(REACHED, [])]
    missing = completeness.unreached(Release(previous_release()), description.released(), reached)
    lines = [f"previous release > no recorded session has the {line}" for line in missing]
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        played = pool.map(lambda name: play_isolated(commit=None, name=name, program=program), TOURS)
        reached = [one for session in played for one in session[REACHED]]
    current = json.loads(description_of(program))
    missing = completeness.unreached(NextRelease(), current, reached)
    lines += [f"next release > no session has the {line}" for line in missing]
    lines += completeness.unlisted(NextRelease(), reached)
    no_steps = unexplained(sequences.unplayed(current), sequences.NOT_STEPS, "sequences.py")
    conclude([*unexplained(lines, completeness.EXEMPTIONS, "completeness.py"),
              *(f"no generated sequence has a step for {name}" for name in no_steps)])


def check(program: str, pattern: str = "") -> None:
    recorded = {name: results for name, results in recordings().items() if re.search(pattern, name)}

    def differences_of(name: str) -> list[str]:
        job = {"commit": previous_release(), "name": name, "program": program, "recorded": recorded[name]}
        recorded[name].pop(REACHED, None)
        return play_isolated(**job)["differences"]

    found, failed = [], 0
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        for differences in pool.map(differences_of, recorded):
            found += differences
            unexpected = [line for line in differences if not accepted.is_accepted(line)]
            failed += bool(unexpected)
            print(*unexpected, sep="\n", end="\n" if unexpected else "", flush=True)
    unused = [] if pattern else [one for one in accepted.PATTERNS if not any(re.search(one, line) for line in found)]
    wrong_entries = [*(f"accepted.py: no difference matches {one}" for one in unused), *accepted.misquoted()]
    for line in wrong_entries:
        print(line)
    print(f"{len(recorded) - failed} passed, {failed + len(wrong_entries)} failed, 0 skipped")
    sys.exit(bool(failed or wrong_entries or not recorded))


def main() -> None:
    match sys.argv[1:]:
        case ["play"]:
            play_here(json.load(sys.stdin))
        case ["record", program, *pattern]:
            record(os.path.abspath(program), *pattern)
        case ["install" | "check" | "replay" | "describe" | "complete", *_] if not has_history():
            print("not applicable: these sources lack the commit of the previous release")
        case ["install"]:
            samples.install(Release(previous_release()))
        case ["check" | "replay" | "describe" | "complete", *_] if not has_namespaces():
            print("not applicable: this machine allows no namespaces")
        case ["check", program, *pattern]:
            check(os.path.abspath(program), *pattern)
        case ["replay", program]:
            sys.exit(bool(comparison.replay(os.path.abspath(program))))
        case ["describe", program]:
            describe(os.path.abspath(program))
        case ["complete", program]:
            complete(os.path.abspath(program))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
