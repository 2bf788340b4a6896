"""Stands in for a kubelet: runs the commands of each pod as plain processes, with the pod's variables and volumes.

There is no image, user or network of a pod. So two things are rewritten: the paths of mounts, which become folders of
the trial, and 0.0.0.0, which becomes the pod's address on loopback.

If STENTOR_IMAGE names a folder with the files of the image, commands run in there instead, as the pod's user and with
real mounts. Sidecars are always programs of this machine.
"""

import base64
import itertools
import os
import random
import re
import shlex
import subprocess
import time
from pathlib import Path

from control_plane import PODS
from trial import DEADLINE, PROGRAM, opener, run, wait_for

IMAGE = os.environ.get("STENTOR_IMAGE")


def is_sidecar(container: dict) -> bool:
    return container.get("restartPolicy") == "Always"


class Pod:
    def __init__(self, trial, kubernetes, manifest, address):
        self.name, self.spec, self.address = manifest["metadata"]["name"], manifest["spec"], address
        [self.container] = self.spec["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.folder = trial.folder / address
        self.is_ready, self.deleted_at, self.is_signalled = False, None, False
        for volume in self.spec["volumes"]:
            self.mount(kubernetes, volume)
        self.sidecars = []
        for container in self.spec["initContainers"]:
            if is_sidecar(container):
                self.start_sidecar(trial, container)
                continue
            # Init containers run again after a restart of the node, with the files of the first time.
            for _ in range(2):
                run(*self.command(container), env=self.environment(container))
        self.process = trial.start(self.name, *self.command(self.container), env=self.environment(self.container))

    def start_sidecar(self, trial, container: dict) -> None:
        """Returns once its startup probe has passed."""
        command = [self.moved(word, container) for word in container["command"]]
        probe = [self.moved(word, container) for word in container["startupProbe"]["exec"]["command"]]
        self.sidecars.append(trial.start(f"{self.name}-{container['name']}", *command))
        wait_for(container["name"], lambda: subprocess.run(probe, capture_output=True, check=False).returncode == 0)

    def mount(self, kubernetes, volume):
        """As in a real volume, files are links into a hidden folder."""
        folder = self.folder / volume["name"]
        folder.mkdir(parents=True)
        if "secret" in volume:
            sources = [{"secret": {"name": volume["secret"]["secretName"]}}]
        else:
            sources = volume.get("projected", {}).get("sources", [])
        for [(kind, source)] in map(dict.items, sources):
            data = kubernetes.get(f"{kind.lower()}s", source["name"])["data"]
            for item in source.get("items") or [{"key": key, "path": key} for key in data]:
                text = data[item["key"]]
                text = base64.b64decode(text).decode() if kind == "secret" else self.moved(text, self.container)
                file = folder / "..data" / item["path"]
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(text)
                file.chmod((volume.get("secret") or volume["projected"])["defaultMode"])
        for entry in folder.glob("..data/*"):
            (folder / entry.name).symlink_to(Path("..data") / entry.name)
        if IMAGE:
            run("chgrp", "-R", str(self.spec["securityContext"]["fsGroup"]), folder)
            folder.chmod(0o2775)

    def moved(self, text, container):
        mounts = [] if IMAGE and not is_sidecar(container) else container.get("volumeMounts", [])
        places = {mount["mountPath"]: str(self.folder / mount["name"]) for mount in mounts}
        places["0.0.0.0"] = self.address
        return re.sub("|".join(map(re.escape, places)), lambda found: places[found[0]], text)

    def expanded(self, text, container, variables):
        return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], self.moved(text, container))

    def environment(self, container):
        fields, variables = {"metadata.name": self.name, "status.podIP": self.address}, {}
        for it in container["env"]:
            text = it["value"] if "value" in it else fields[it["valueFrom"]["fieldRef"]["fieldPath"]]
            variables[it["name"]] = self.expanded(text, container, variables)
        return variables

    def command(self, container):
        program, *arguments = container["command"]
        assert program == "stentor"
        variables = self.environment(container)
        return [*self.program(container), *(self.expanded(word, container, variables) for word in arguments)]

    def program(self, container: dict) -> list[str]:
        if not IMAGE:
            return [PROGRAM]
        steps = [["mount", "--bind", IMAGE, IMAGE]]
        steps += [["mount", "--rbind", path, IMAGE + path] for path in ["/dev", "/proc"]]
        for mount in container["volumeMounts"]:
            options = "bind,X-mount.mkdir," + ("ro" if mount.get("readOnly") else "rw")
            steps.append(["mount", "-o", options, str(self.folder / mount["name"]), IMAGE + mount["mountPath"]])
        if container["securityContext"]["readOnlyRootFilesystem"]:
            steps.append(["mount", "-o", "remount,bind,ro", IMAGE])
        user = "--userspec={runAsUser}:{runAsGroup}".format_map(self.spec["securityContext"])
        steps.append(["exec", "chroot", user, IMAGE, "stentor"])
        return ["unshare", "--mount", "sh", "-ec", "\n".join(map(shlex.join, steps)) + ' "$@"', "sh"]

    def exec(self, *arguments, given=None):
        return run(*self.program(self.container), *arguments, env=self.environment(self.container), given=given)

    def passes(self, probe):
        get = self.container[probe]["httpGet"]
        url = f"http://{self.address}:{self.ports[get['port']]}{get['path']}"
        try:
            opener().open(url, timeout=self.container[probe]["timeoutSeconds"]).close()
        except OSError:
            return False
        return True

    def stop(self):
        """One step of a graceful stop. True once the process has ended, and after it the sidecars."""
        self.deleted_at = self.deleted_at or time.monotonic()
        waited = time.monotonic() - self.deleted_at
        assert waited < self.spec["terminationGracePeriodSeconds"], f"{self.name} would be killed"
        if not self.is_signalled and waited >= self.container["lifecycle"]["preStop"]["sleep"]["seconds"]:
            self.process.terminate()
            self.is_signalled = True
        assert self.process.poll() in (None, 0), f"{self.name} has failed while it stopped"
        if self.process.returncode is None:
            return False
        for sidecar in reversed(self.sidecars):
            sidecar.terminate()
            sidecar.wait(DEADLINE)
        return True


class Kubelet:
    def __init__(self, trial, kubernetes):
        self.trial, self.kubernetes = trial, kubernetes
        # No address comes twice, so a member that is replaced has another one.
        network = f"127.{random.randint(1, 254)}.{random.randint(1, 254)}"
        self.addresses = (f"{network}.{number}" for number in itertools.count(1))
        self.by_uid = {}

    def pods(self):
        return sorted(self.by_uid.values(), key=lambda pod: pod.name)

    def ready(self):
        return [pod for pod in self.pods() if pod.is_ready and not pod.deleted_at]

    def until(self, what, condition):
        """Looks after the pods until the condition holds."""
        wait_for(what, lambda: self.sync() or condition())

    def sync(self):
        call = self.kubernetes.call
        for manifest in call("GET", PODS)["items"]:
            name, uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
            if uid not in self.by_uid:
                binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": "loopback"}}
                call("POST", f"{PODS}/{name}/binding", binding)
                self.by_uid[uid] = Pod(self.trial, self.kubernetes, manifest, next(self.addresses))
            pod = self.by_uid[uid]
            if "deletionTimestamp" not in manifest["metadata"]:
                self.probe(pod)
            elif pod.stop():
                call("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
                del self.by_uid[uid]

    def probe(self, pod):
        assert pod.process.poll() is None, f"{pod.name} has ended by itself"
        if not pod.is_ready and pod.passes("readinessProbe") and pod.passes("livenessProbe"):
            pod.is_ready = True
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            ready = {"type": "Ready", "status": "True", "lastTransitionTime": now}
            status = {"phase": "Running", "conditions": [ready]}
            self.kubernetes.call("PATCH", f"{PODS}/{pod.name}/status", {"status": status})
