"""Runs the programs that were written for each release against this server, and compares the meaning of the results.

    releases.py check PROGRAM [PATTERN]    plays the sessions whose commit and name match the pattern
    releases.py describe PROGRAM           compares the program's OpenAPI file with those of the releases
    releases.py replay PROGRAM             plays the generated sequences that the previous release has recorded
    releases.py complete PROGRAM           names the operations, events, warnings and notices that no session reaches
    releases.py record PROGRAM COMMIT [PATTERN]
                                           records the sessions of a release with its own program
    releases.py install                    installs the packages of the releases' examples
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
from session import RECORDINGS, NextRelease, Release, Session, git, has_history, previous_release
from verdict import conclude, unexplained

# isort: split
import sequences

# Together, these sessions reach everything. They were written for 0.3.0.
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
# The commits that serve no OpenAPI file.
WITHOUT_API = ["f09b3d7", "2da2d77"]


def sessions_of(release: Release) -> dict[str, Callable[[Session], None]]:
    sessions: dict[str, Callable[[Session], None]] = {
        "stanzas": stanzas.play,
        "commands": commands.play_own,
        "manual": functools.partial(commands.play_manual, is_json=False),
        "manual with --json": functools.partial(commands.play_manual, is_json=True),
    }
    for name, file, play in [("backend", "docs/webhooks.md", backends.play),
                             ("tutorial", samples.TUTORIAL, samples.play_tutorial),
                             ("messenger", f"{samples.MESSENGER}/start", samples.play_messenger)]:
        if release.files(file):
            sessions[name] = play
    if release.files("docs/spreadsheet.md"):
        sessions |= TOURS
    return sessions | {name: functools.partial(hooks.play, text=text)
                       for name, text in hooks.scripts_of(release).items()}


def play_here(job: dict[str, Any]) -> None:
    """Plays a session in the current folder, and prints what has come of it."""
    release = Release(job["commit"]) if job["commit"] else NextRelease()
    session = Session(job["name"], release, job["program"], job.get("recorded"))
    if job.get("is_declared"):
        session.declaration = f'written_for = "{release.version()}"'
    session.keeps_results = bool(job["commit"])
    (sessions_of(release) | {"description": description.play})[session.name](session)
    if not session.results:
        sys.exit("the session has no result")
    print(json.dumps({"results": session.results, "differences": list(session.differences()),
                      "is_named_by_check": session.is_named_by_check, REACHED: sorted(session.reached)}))


def play_isolated(**job: Any) -> dict[str, Any]:
    return run_isolated("releases.py", f"{job['commit'] or 'next release'} > {job['name']}", job)


def description_of(program: str, commit: str | None = None) -> str:
    return play_isolated(commit=commit, name="description", program=program)["results"]["file"]


def record(program: str, commit: str, pattern: str = "") -> None:
    """Each session is played twice, so that what is random shows."""
    release = Release(commit)
    samples.install(release)

    def record_one(name: str) -> dict[str, Any]:
        if not re.search(pattern, name):
            return recordings().get((commit, name), {})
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
    (RECORDINGS / f"{commit}.jsonl").write_text("".join(lines))
    print(f"recorded {len(lines)} results of {len(names)} sessions")
    if commit not in WITHOUT_API:
        (description.DESCRIPTIONS / f"{commit}.json").write_text(description_of(program, commit) + "\n")
    if commit == previous_release() and re.search(pattern, "sequences"):
        comparison.record(program, commit)


def recordings() -> dict[tuple[str, str], dict[str, Any]]:
    """The results of each session, by its commit and name."""
    sessions: dict[tuple[str, str], dict[str, Any]] = {}
    for file in sorted(RECORDINGS.glob("*.jsonl")):
        for line in file.read_text().splitlines():
            name, label, result = json.loads(line)
            sessions.setdefault((file.stem, name), {})[label] = result
    return sessions


def describe(program: str) -> None:
    current, released = json.loads(description_of(program)), description.released()
    breaks = [f"{commit} > {line}" for commit, old in released.items() for line in description.breaks(old, current)]
    commits = {commit for commit, _ in recordings()} - {*released, *WITHOUT_API}
    conclude([*unexplained(breaks, accepted.DESCRIPTIONS, "accepted.py"), *description.misjudged_plants(current),
              *(f"{commit}: its OpenAPI file is not recorded" for commit in commits)])


def complete(program: str) -> None:
    """A release's recording must have all that the release has, and today's sessions all that the program has."""
    lines = []
    for commit, released in description.released().items():
        if TOURS.keys() <= sessions_of(Release(commit)).keys():
            reached = [one for name in TOURS for one in recordings().get((commit, name), {}).get(REACHED, [])]
            missing = completeness.unreached(Release(commit), released, reached)
            lines += [f"{commit} > no recorded session has the {line}" for line in missing]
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
    recorded = {key: results for key, results in recordings().items() if re.search(pattern, " > ".join(key))}

    def differences_of(key: tuple[str, str]) -> list[str]:
        job = {"commit": key[0], "name": key[1], "program": program, "recorded": recorded[key]}
        recorded[key].pop(REACHED, None)
        unchanged = play_isolated(**job)
        if not unchanged["is_named_by_check"]:
            return unchanged["differences"]
        return unchanged["differences"] + play_isolated(**job, is_declared=True)["differences"]

    found, failed = [], 0
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        for differences in pool.map(differences_of, recorded):
            found += differences
            unexpected = [line for line in differences if not accepted.is_accepted(line)]
            failed += bool(unexpected)
            print(*unexpected, sep="\n", end="\n" if unexpected else "", flush=True)
    unused = [] if pattern else [one for one in accepted.PATTERNS if not any(re.search(one, line) for line in found)]
    for one in unused:
        print(f"accepted.py: no difference matches {one}")
    print(f"{len(recorded) - failed} passed, {failed + len(unused)} failed, 0 skipped")
    sys.exit(bool(failed or unused or not recorded))


def main() -> None:
    match sys.argv[1:]:
        case ["play"]:
            play_here(json.load(sys.stdin))
        case ["record", program, commit, *pattern]:
            record(os.path.abspath(program), git("rev-parse", "--verify", f"{commit}^{{commit}}").decode()[:7],
                   *pattern)
        case ["install" | "check" | "replay" | "describe" | "complete", *_] if not has_history():
            print("not applicable: these sources lack the commits of the releases")
        case ["install"]:
            for file in RECORDINGS.glob("*.jsonl"):
                samples.install(Release(file.stem))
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
