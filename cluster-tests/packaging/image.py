"""image.py STORIES: starts buildah's image `stentor` by its entry point, and uses it. It needs a network of its own."""

import json
import re
import signal
import subprocess
import sys
from pathlib import Path

from trial import DEADLINE, ROOT, Trial, run, wait_for

STORIES, DOMAIN, PASSWORD = Path(sys.argv[1]), "example.org", "wherefore art thou"
IMAGE = json.loads(run("buildah", "inspect", "--type=image", "stentor"))["Docker"]["config"]


class Container:
    """Each command gets the container's variables and volume, as with `docker exec`."""

    def __init__(self, trial: Trial, name: str, variables: dict[str, str]) -> None:
        run("buildah", "from", "--pull-never", f"--name={name}", "stentor")
        self.inside = ["buildah", "run", *(f"--env={key}={value}" for key, value in variables.items()), name, "--"]
        self.process = trial.start(name, *self.inside, *IMAGE["Entrypoint"], ending=signal.SIGTERM)
        wait_for("the health check", self.is_healthy)

    def is_healthy(self) -> bool:
        assert self.process.poll() is None, "the container has ended"
        check = [*self.inside, *IMAGE["Healthcheck"]["Test"][1:]]
        return subprocess.run(check, capture_output=True, check=False, timeout=DEADLINE).returncode == 0

    def stentor(self, *arguments: str, given: str = "") -> str:
        return run(*self.inside, "stentor", *arguments, given=given)


def service(text: str) -> dict:
    """The server of a compose file, as Compose reads it."""
    config = run("docker-compose", f"--project-directory={ROOT}", "--file=-", "config", "--format=json", given=text)
    return json.loads(config)["services"]["server"]


def compose_accepts_both_files() -> None:
    for file in ["compose.yaml", "compose.cluster.yaml"]:
        run("docker-compose", "--file", ROOT / file, "config", "--quiet")


def console_is_off_until_named(trial: Trial) -> None:
    container = Container(trial, "plain", service((ROOT / "compose.yaml").read_text())["environment"])
    assert "the console is off" in run(*container.inside, "stentor", "console", refused=True)
    container.stentor("stop")
    assert container.process.wait(DEADLINE) == 0


def client_sends_a_message(trial: Trial, container: Container) -> None:
    for user in ["alice", "bob"]:
        container.stentor("user", "add", "--password-stdin", f"{user}@{DOMAIN}", given=PASSWORD)
    container.stentor("user", "befriend", f"alice@{DOMAIN}", f"bob@{DOMAIN}")
    client = ["go-sendxmpp", "--no-tls-verify", "--jserver=127.0.0.1:5222", f"--password={PASSWORD}"]
    run(*client, f"--username=alice@{DOMAIN}", f"bob@{DOMAIN}", given="Good night.")
    trial.start("bob", *client, f"--username=bob@{DOMAIN}", "--listen")
    wait_for("the message", lambda: "Good night." in (trial.folder / "bob.log").read_text())


def people_chat_in_a_browser() -> None:
    run("node", STORIES / "story.mjs", "https://127.0.0.1:5443/chat/", DOMAIN, PASSWORD)


def console_opens_in_a_browser(container: Container) -> None:
    run("node", STORIES / "console.mjs", container.stentor("console").split()[0], DOMAIN)


with Trial() as trial:
    trial.step(compose_accepts_both_files)
    trial.step(console_is_off_until_named, trial)
    # With the lines that compose.yaml offers for the console and for calls.
    server = service(re.sub(r"(?m)^( +)#(?! )", r"\1", (ROOT / "compose.yaml").read_text()))
    assert {f"{port['target']}/tcp" for port in server["ports"]} == set(IMAGE["ExposedPorts"]), server
    # The browser of the tests resolves no names.
    server["environment"]["STENTOR__WEB__PUBLIC_URL"] = "https://127.0.0.1:5443"
    container = Container(trial, "server", server["environment"])
    trial.step(client_sends_a_message, trial, container)
    trial.step(people_chat_in_a_browser)
    trial.step(console_opens_in_a_browser, container)
