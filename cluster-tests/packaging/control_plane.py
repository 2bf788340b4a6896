"""Kubernetes without nodes, on loopback: etcd, the API server, and the controllers of stateful sets and budgets."""

import json
import os
import secrets
import ssl
import urllib.request

from trial import DEADLINE, free_ports, opener, run, wait_for

NAMESPACE = "xmpp"
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"


class ControlPlane:
    def __init__(self, trial):
        folder = trial.folder / "kubernetes"
        folder.mkdir(mode=0o700)
        client, peer, port = free_ports(3)
        client, peer, self.url = f"http://127.0.0.1:{client}", f"http://127.0.0.1:{peer}", f"https://127.0.0.1:{port}"
        self.token, self.authority, key = secrets.token_hex(), folder / "apiserver.crt", folder / "accounts.key"
        # No program sees the user's own cluster.
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder), "KUBECONFIG": str(folder / "config")}
        (folder / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        cluster = {"server": self.url, "certificate-authority": str(self.authority)}
        (folder / "config").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "trial",
            "clusters": [{"name": "trial", "cluster": cluster}],
            "users": [{"name": "trial", "user": {"token": self.token}}],
            "contexts": [{"name": "trial", "context": {"cluster": "trial", "user": "trial", "namespace": NAMESPACE}}],
        }))
        (folder / "config").chmod(0o600)
        run("openssl", "genrsa", "-out", key, "2048")
        trial.start(
            "etcd", "etcd", f"--data-dir={folder}/etcd", f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}", env=self.env,
        )
        server = trial.start(
            "kube-apiserver", "kube-apiserver", f"--etcd-servers={client}", "--bind-address=127.0.0.1",
            f"--secure-port={port}", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            f"--cert-dir={folder}", f"--token-auth-file={folder}/tokens", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}", f"--service-account-issuer={self.url}",
            "--service-cluster-ip-range=192.0.2.0/24,2001:db8::/112", env=self.env,
        )
        wait_for("the API server", lambda: self.is_ready(server))
        trial.start(
            "kube-controller-manager", "kube-controller-manager", f"--kubeconfig={folder}/config", "--secure-port=0",
            "--leader-elect=false", "--controllers=statefulset,disruption,serviceaccount,garbagecollector",
            env=self.env,
        )
        # The API server refuses pods that break the strictest Pod Security Standard.
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": labels}})

    def is_ready(self, server):
        assert server.poll() is None, "the API server has ended"
        try:
            tls = ssl.create_default_context(cafile=self.authority)
            self.http = opener(urllib.request.HTTPSHandler(context=tls))
            return self.call("GET", "/readyz") == b"ok"
        except OSError:
            return False

    def call(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        request = urllib.request.Request(self.url + path, body and json.dumps(body).encode(), headers, method=method)
        with self.http.open(request, timeout=DEADLINE) as answer:
            return json.load(answer) if answer.headers["Content-Type"] == "application/json" else answer.read()

    def get(self, kind, name, group="api/v1"):
        return self.call("GET", f"/{group}/namespaces/{NAMESPACE}/{kind}/{name}")

    def run(self, *command, **options):
        return run(*command, env=self.env, **options)
