"""Runs the programs that were written for each release against this server, and compares the meaning of the results.

    releases.py check PROGRAM [PATTERN]    plays the sessions whose commit and name match the pattern
    releases.py record PROGRAM COMMIT      records the sessions of a release with its own program
    releases.py install                    installs the packages of the releases' examples
"""

import functools
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import accepted
import backends
import commands
import hooks
import meaning
import samples
import stanzas
from session import HERE, Release, Session, git

RECORDINGS = HERE / "recordings"
CONCURRENCY = 2
# A network with only loopback, where the fixed ports of the manual are free. Its processes end with the session.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--fork", "--kill-child",
            "bash", "-c", 'ip link set lo up && "$@"; exit', "isolated"]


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
    return sessions | {name: functools.partial(hooks.play, text=text)
                       for name, text in hooks.scripts_of(release).items()}


def play_here(job: dict[str, Any]) -> None:
    """Plays a session in the current folder, and prints what has come of it."""
    release = Release(job["commit"])
    session = Session(job["name"], release, job["program"], job.get("recorded"))
    if job.get("is_declared"):
        session.declaration = f'written_for = "{release.version()}"'
    sessions_of(release)[session.name](session)
    if not session.results:
        sys.exit("the session has no result")
    print(json.dumps({"results": session.results, "differences": list(session.differences()),
                      "is_named_by_check": session.is_named_by_check}))


def play_isolated(**job: Any) -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run([*ISOLATED, sys.executable, "-B", __file__, "play"], input=json.dumps(job), cwd=folder,
                              capture_output=True, text=True, check=False)
        if done.returncode:
            log = [line for file in Path(folder).rglob("stentor.log") for line in file.read_text().splitlines()[-15:]]
            sys.exit("\n".join([f"{job['commit']} > {job['name']} has failed:", done.stderr, *log]))
    return json.loads(done.stdout)


def record(program: str, commit: str) -> None:
    """Each session is played twice, so that what is random shows."""
    release = Release(commit)
    samples.install(release)

    def record_one(name: str) -> dict[str, Any]:
        one, other = (play_isolated(commit=commit, name=name, program=program)["results"] for _ in range(2))
        if any(one[label] != other[label] for label in one if label.startswith("all ")):
            print(f"{name}: two runs had different messages or events", file=sys.stderr)
        return meaning.common(one, other)

    names = list(sessions_of(release))
    with ThreadPoolExecutor(4 * CONCURRENCY) as pool:
        lines = [json.dumps([name, label, result], sort_keys=True) + "\n"
                 for name, results in zip(names, pool.map(record_one, names), strict=True)
                 for label, result in results.items()]
    (RECORDINGS / f"{commit}.jsonl").write_text("".join(lines))
    print(f"recorded {len(lines)} results of {len(names)} sessions")


def recordings() -> dict[tuple[str, str], dict[str, Any]]:
    """The results of each session, by its commit and name."""
    sessions: dict[tuple[str, str], dict[str, Any]] = {}
    for file in sorted(RECORDINGS.glob("*.jsonl")):
        for line in file.read_text().splitlines():
            name, label, result = json.loads(line)
            sessions.setdefault((file.stem, name), {})[label] = result
    return sessions


def check(program: str, pattern: str = "") -> None:
    recorded = {key: results for key, results in recordings().items() if re.search(pattern, " > ".join(key))}

    def differences_of(key: tuple[str, str]) -> list[str]:
        job = {"commit": key[0], "name": key[1], "program": program, "recorded": recorded[key]}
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


def has_history() -> bool:
    commits = [f"{file.stem}^{{commit}}" for file in RECORDINGS.glob("*.jsonl")]
    try:
        git("rev-parse", "--quiet", *commits)
    except (OSError, subprocess.CalledProcessError):
        return False
    return True


def main() -> None:
    match sys.argv[1:]:
        case ["play"]:
            play_here(json.load(sys.stdin))
        case ["record", program, commit]:
            record(os.path.abspath(program), git("rev-parse", "--verify", f"{commit}^{{commit}}").decode()[:7])
        case ["install" | "check", *_] if not has_history():
            print("not applicable: these sources lack the commits of the releases")
        case ["install"]:
            for file in RECORDINGS.glob("*.jsonl"):
                samples.install(Release(file.stem))
        case ["check", *_] if subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode:
            print("not applicable: this machine allows no namespaces")
        case ["check", program, *pattern]:
            check(os.path.abspath(program), *pattern)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
