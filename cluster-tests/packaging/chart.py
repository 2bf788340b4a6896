"""Installs the Helm chart at a real API server, and runs real members from the pods that its controllers make."""

import base64
import json
import re
import socket
import ssl
import subprocess
import tomllib
import urllib.error
import urllib.parse
import urllib.request

from control_plane import PODS, ControlPlane
from kubelet import Kubelet
from trial import DEADLINE, PROGRAM, ROOT, Trial, free_ports, opener, run, wait_for

CHART, NAME, DOMAIN, PASSWORD = ROOT / "packaging/helm", "stentor-chat", "example.org", "wherefore art thou"
LOAD_BALANCER = "127.0.0.2"
PORTS = [
    "clients", "clients-tls", "servers", "servers-tls", "web", "components", "admin", "link", "gossip", "metrics",
]


class Release:
    def __init__(self, trial):
        self.folder = trial.folder
        start = [ROOT / "scripts/lib/postgres.sh", "start", trial.folder / "database"]
        postgres = subprocess.Popen(start, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        trial.enter_context(postgres)
        database = urllib.parse.urlsplit(postgres.stdout.readline().strip())
        self.kubernetes = ControlPlane(trial)
        self.kubelet = Kubelet(trial, self.kubernetes)
        self.secret("generic", "database", f"--from-literal=password={database.password}")
        self.values = {
            "image": {"repository": "stentor"},
            "hosts": [{"domain": DOMAIN, "settings": {"archive_days": 365, "contact": {"admin": ["tel:+1"]}}}],
            "database": {
                "url": f"postgresql://stentor@127.0.0.1:{database.port}/postgres",
                "password": {"name": "database", "key": "password"},
            },
            "ports": dict(zip(PORTS, free_ports(len(PORTS)), strict=True)),
            "service": {"proxyProtocolFrom": [LOAD_BALANCER], "ports": {"web": 443}},
            "settings": {"store": {"tls": "off"}, "auth": {"mechanisms": ["PLAIN"]}, "runtime": {"threads": 1}},
            "stopDelaySeconds": 1,
            "minReadySeconds": 1,
        }

    def secret(self, *arguments):
        self.kubernetes.run("kubectl", "create", "secret", *arguments)

    def helm(self, verb, *arguments, **options):
        release = [] if verb == "lint" else ["chat"]
        command = ["helm", verb, *release, CHART, "--values=-", *arguments]
        return self.kubernetes.run(*command, given=json.dumps(self.values), **options)

    def accepted(self, manifests):
        """The objects as the API server would store them, by kind and name."""
        create = ["kubectl", "apply", "--dry-run=server", "--validate=strict", "--output=json", "--filename=-"]
        items = json.loads(self.kubernetes.run(*create, given=manifests))["items"]
        return {(item["kind"], item["metadata"]["name"]): item for item in items}

    def is_cluster_of(self, count):
        pods = self.kubelet.ready()
        if not len(pods) == len(self.kubelet.pods()) == count:
            return False
        members = json.loads(pods[0].exec("--json", "cluster", "members"))
        working = [it for it in members if it["is_linked"] and it["liveness"] == "alive" and it["slots"]]
        seen = {it["name"]: it["link"] for it in working}
        return seen == {pod.name: f"{pod.address}:{pod.ports['link']}" for pod in pods}

    def settle(self, count):
        self.kubelet.until(f"a cluster of {count}", lambda: self.is_cluster_of(count))
        return self.kubelet.pods()

    def uninstall(self) -> None:
        self.kubernetes.run("helm", "uninstall", "chat")
        self.kubelet.until("the end of all members", lambda: not self.kubelet.pods())

    def keys(self):
        return self.kubernetes.get("secrets", f"{NAME}-cluster")["data"]


class Client:
    """Logs in at a pod, which must show the certificate of its volume."""

    def __init__(self, pod, user, proxy_header=b""):
        source = (LOAD_BALANCER if proxy_header else "127.0.0.1", 0)
        plain = socket.create_connection((pod.address, pod.ports["clients-tls"]), DEADLINE, source)
        plain.sendall(proxy_header)
        tls = ssl.create_default_context(cafile=pod.folder / f"settings/certificates/{DOMAIN}.crt")
        self.socket, self.unread = tls.wrap_socket(plain, server_hostname=DOMAIN), ""
        streams = "xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'"
        header = f"<stream:stream {streams} to='{DOMAIN}' version='1.0'>"
        response = base64.b64encode(f"\0{user}\0{PASSWORD}".encode()).decode()
        self.ask(header, "</stream:features>")
        self.ask(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{response}</auth>", "<success")
        self.ask(header, "</stream:features>")
        self.ask("<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "</jid>")
        self.ask("<enable xmlns='urn:xmpp:sm:3'/><presence/>", "<enabled")

    def ask(self, text, awaited):
        self.socket.sendall(text.encode())
        while awaited not in self.unread:
            read = self.socket.recv(4096)
            assert read, f"the stream ended without {awaited}: {self.unread}"
            self.unread += read.decode()
        self.unread = self.unread.partition(awaited)[2]

    def write(self, user, body):
        message = f"<message to='{user}@{DOMAIN}' type='chat'><body>{body}</body></message>"
        self.ask(f"{message}<r xmlns='urn:xmpp:sm:3'/>", "<a ")

    def close(self):
        self.ask("</stream:stream>", "</stream:stream>")
        self.socket.close()


def chat(sender, recipient):
    juliet, romeo = Client(sender, "juliet"), Client(recipient, "romeo")
    juliet.write("romeo", f"to {recipient.address}")
    romeo.ask("", f"<body>to {recipient.address}</body>")
    juliet.close()
    romeo.close()


def wrong_values_are_refused(release):
    release.helm("lint", "--strict")
    for value, named in [
        ("replica=3", "replica"),
        ("image.repository=", "/image/repository"),
        ("database.url=", "/database/url"),
        ("database.url=db/stentor", "/database/url"),
        ("database.authority.name=no-key", "/database/authority"),
        ("ports.link=0", "/ports/link"),
        ("settings.acme.directory=https://ca.example/", "needs certificates.secret"),
        ("hosts[0].settings.upload.file_bytes_max=9", "storage that all cluster members share"),
        ("serviceAccount.annotations.role=chat", "needs serviceAccount.create"),
        ("sidecars[0].name=proxy", "/sidecars/0"),
        ("sidecars[0].name=proxy,sidecars[0].image=proxy,sidecars[0].restartPolicy=Never", "/sidecars/0/restartPolicy"),
        ("sidecars[0].name=certificate,sidecars[0].image=proxy", "has a container named certificate"),
        ("volumes[0].name=data", "has a volume named data"),
        ("volumeMounts[0].name=keys", "/volumeMounts/0"),
    ]:
        assert named in release.helm("template", "--set", value, refused=True), value


def database_urls_of_the_server_are_accepted(release: Release) -> None:
    file = release.folder / "url/stentor.toml"
    run(PROGRAM, "init", "--folder", file.parent, DOMAIN)
    behind_proxy = {
        "STENTOR__WEB__LISTEN": '["127.0.0.1:5443"]',
        "STENTOR__WEB__PROXIES": '["127.0.0.1"]',
        "STENTOR__WEB__PUBLIC_URL": f"https://{DOMAIN}",
    }
    for url in [
        "postgresql://stentor@127.0.0.1:5432/stentor?sslmode=require",
        "postgres://stentor@127.0.0.1/stentor?sslmode=verify-full&channel_binding=require",
        "postgresql://stentor@server@127.0.0.1/stentor?sslmode=disable",
        "postgresql://stentor%40server@[::1]:5432,127.0.0.1:5433/stentor?sslmode=require",
        "postgresql://password@127.0.0.1/chat@work",
        "mongodb://stentor@127.0.0.1:27017,127.0.0.1:27018/stentor?authSource=admin",
        "mongodb://stentor@127.0.0.1/stentor?authSource=$external",
    ]:
        objects = release.accepted(release.helm("template", f"--set-literal=database.url={url}"))
        store = tomllib.loads(objects["ConfigMap", NAME]["data"]["stentor.toml"])["store"]
        assert store["url"] == url and url.startswith(store["engine"]), store
        variables = {"STENTOR__STORE__ENGINE": store["engine"], "STENTOR__STORE__URL": url}
        # This command checks the settings, and connects to no database.
        run(PROGRAM, "--config", file, "proxy-config", "nginx", env=behind_proxy | variables)


def database_urls_with_a_password_are_refused_and_not_printed(release: Release) -> None:
    for url in [
        "postgresql://stentor:secret@db/stentor",
        "postgresql://stentor:secret@db/stentor?sslmode=require",
        "postgresql://stentor@server:secret@db/stentor",
        "postgresql://stentor:se@cret@db/stentor",
        "postgresql://stentor:se/cret@db/stentor",
        "postgresql://stentor:se?cr=et@db/stentor",
        "postgresql://db/stentor?password=secret",
        "postgresql://stentor@db/stentor?pass%77ord=secret",
        "postgresql://stentor@db/stentor?password=secret",
        "postgresql://stentor@db/stentor?sslmode=require&sslpassword=secret",
        "mongodb://stentor@db/stentor?authSource=admin;tlsCertificateKeyFilePassword=secret",
    ]:
        error = release.helm("template", f"--set-literal=database.url={url}", refused=True)
        assert not re.search("cr=?et", error) and re.search("/database/url|set database.password", error), (url, error)
    release.helm("lint", "--set-literal=database.url=postgresql://stentor:secret@db/stentor", refused=True)


def values_of_the_manual_are_accepted(release):
    files = []
    for number, text in enumerate(re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/kubernetes.md").read_text(), re.S)):
        files.append(f"--values={release.folder}/{number}.yaml")
        (release.folder / f"{number}.yaml").write_text(text)
    # These stand in for the definitions of the Prometheus Operator, and accept any fields.
    for kind in ["PodMonitor", "PrometheusRule"]:
        plural, schema = f"{kind.lower()}s", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        release.kubernetes.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
            "metadata": {"name": f"{plural}.monitoring.coreos.com"},
            "spec": {
                "group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}],
            },
        })
    release.kubernetes.run("kubectl", "wait", "--for=condition=established", "crd", "--all")
    objects = release.accepted(release.helm("template", *files))
    run(PROGRAM, "init", "--folder", release.folder / "init")
    written = tomllib.loads((release.folder / "init/stentor.toml").read_text())
    assert tomllib.loads(objects["ConfigMap", NAME]["data"]["stentor.toml"])["auth"] == written["auth"]
    alerts = (ROOT / "packaging/monitoring/alerts.yml").read_text()
    rules = [rule for group in objects["PrometheusRule", NAME]["spec"]["groups"] for rule in group["rules"]]
    assert [rule["alert"] for rule in rules] == re.findall(r"- alert: (\w+)", alerts)
    dashboard = objects["ConfigMap", f"{NAME}-dashboard"]["data"]["stentor.json"]
    assert dashboard == (ROOT / "packaging/monitoring/dashboard.json").read_text()


def options_are_accepted(release):
    objects = release.accepted(release.helm(
        "template", "--set=ipFamilies={IPv6,IPv4},service.type=ClusterIP,service.ports.web=443,ports.servers=0",
        "--set=stopDelaySeconds=0,settings.control.drain_seconds=100,image.pullSecrets={registry},nodeSelector.a=b",
        "--set=tolerations[0].operator=Exists,podLabels.c=d,podAnnotations.e=f,priorityClassName=high",
        "--set=env[0].name=G,env[0].value=h,database.authority.name=ca,database.authority.key=ca.crt",
        "--set=database.url=mongodb://stentor@db:27017/stentor,settings.profile[0].name=a,settings.profile[1].name=b",
    ))
    settings = tomllib.loads(objects["ConfigMap", NAME]["data"]["stentor.toml"])
    assert settings["store"]["engine"] == "mongodb" and settings["profile"] == [{"name": "a"}, {"name": "b"}], settings
    assert settings["web"]["uploads_bytes_max"] == 1 and len(settings["listen"]["c2s"]) == 2, settings
    ports = {port["name"]: port["port"] for port in objects["Service", NAME]["spec"]["ports"]}
    assert ports["web"] == 443 and set(ports) == {"clients", "clients-tls", "servers-tls", "web"}, ports
    pod = objects["StatefulSet", NAME]["spec"]["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] == 175 and pod["nodeSelector"] == {"a": "b"}, pod
    link = {"name": "STENTOR__CLUSTER__LINK", "value": f"[$(POD_IP)]:{release.values['ports']['link']}"}
    assert link in pod["containers"][0]["env"], pod


def pods_have_a_service_account_only_if_asked(release: Release) -> None:
    for values, created, used in [
        ("serviceAccount.create=false", [], None),
        # With --reuse-values, an older release has no such values at all.
        ("serviceAccount=null,sidecars=null,volumes=null,volumeMounts=null", [], None),
        ("serviceAccount.name=own", [], "own"),
        ("serviceAccount.create=true", [NAME], NAME),
        ("serviceAccount.create=true,serviceAccount.name=123a", ["123a"], "123a"),
    ]:
        objects = release.accepted(release.helm("template", "--set", values))
        assert [name for kind, name in objects if kind == "ServiceAccount"] == created, values
        pod = objects["StatefulSet", NAME]["spec"]["template"]["spec"]
        assert pod.get("serviceAccountName") == used and pod["automountServiceAccountToken"] is False, values


def sidecar_is_confined_unless_it_has_its_own_security_context(release: Release) -> None:
    objects = release.accepted(release.helm(
        "template", "--set=sidecars[0].name=confined,sidecars[0].image=a",
        "--set=sidecars[1].name=own,sidecars[1].image=b,sidecars[1].securityContext.runAsUser=7",
    ))
    pod = objects["StatefulSet", NAME]["spec"]["template"]["spec"]
    _, confined, own = pod["initContainers"]
    assert confined["securityContext"] == pod["containers"][0]["securityContext"], confined
    assert own["securityContext"] == {"runAsUser": 7}, own


def admin_port_is_internal_and_off_until_named(release: Release) -> None:
    objects = release.accepted(release.helm("template"))
    service = objects["Service", f"{NAME}-admin"]["spec"]
    assert service["type"] == "ClusterIP" and service["ports"][0]["port"] == release.values["ports"]["admin"], service
    # With --reuse-values, an older release has no such value at all.
    for off in ["0", "null"]:
        objects = release.accepted(release.helm("template", f"--set=ports.admin={off}"))
        assert ("Service", f"{NAME}-admin") not in objects
        assert "[admin]" not in objects["ConfigMap", NAME]["data"]["stentor.toml"]


def public_url_follows_the_service(release: Release) -> None:
    for values, expected in [
        ("service.ports.web=443", f"https://{DOMAIN}"),
        ("service.ports.web=8443", f"https://{DOMAIN}:8443"),
        ("service.ports.web=5443,ports.web=5443", None),
        ("service.ports=null", None),
        ("ports.web=0", None),
        ("hosts[0].domain=bücher.example,hosts[0].tlsSecret=own", None),
        ("settings.web.public_url=https://chat.example", "https://chat.example"),
    ]:
        objects = release.accepted(release.helm("template", "--set", values))
        settings = tomllib.loads(objects["ConfigMap", NAME]["data"]["stentor.toml"])
        assert settings["web"].get("public_url") == expected, values


def stored_certificates_need_no_files(release):
    objects = release.accepted(release.helm(
        "template", "--set=certificates.secret.name=keys,certificates.secret.key=secret,hosts[0].settings.acme=true",
        "--set=settings.acme.directory=https://ca.example/,settings.acme.terms_agreed=true",
    ))
    settings = tomllib.loads(objects["ConfigMap", NAME]["data"]["stentor.toml"])
    assert settings["acme"]["listen"] == ["0.0.0.0:8080"] and "certificate" not in settings["host"][0], settings
    assert [name for kind, name in objects if kind == "Secret"] == [f"{NAME}-cluster"], list(objects)
    assert {port["name"]: port["port"] for port in objects["Service", NAME]["spec"]["ports"]}["acme"] == 80
    sources = objects["StatefulSet", NAME]["spec"]["template"]["spec"]["volumes"][0]["projected"]["sources"]
    items = [{"key": "secret", "path": settings["tls"]["secret_file"]}]
    assert {"secret": {"name": "keys", "items": items}} in sources, sources


def three_members_form_a_cluster_and_pass_a_message(release):
    release.helm("install")
    pods = release.settle(3)
    for user in ["juliet", "romeo", "nurse"]:
        pods[1].exec("user", "create", "--password-stdin", f"{user}@{DOMAIN}", given=PASSWORD)
    chat(pods[0], pods[2])
    assert json.loads(pods[0].exec("--json", "check"))["mistakes"] == []


def console_and_api_answer_at_another_member(release: Release) -> None:
    def ask(path: str, body: bytes | None = None, **headers: str) -> str:
        # The pods of this trial listen on loopback, where the port has no TLS. image.py covers it with TLS.
        request = urllib.request.Request(f"http://{other.address}:{other.ports['admin']}{path}", body, headers)
        with opener().open(request, timeout=DEADLINE) as answer:
            return answer.read().decode()

    pod, other, _ = release.kubelet.pods()
    link = pod.exec("console")
    assert link.startswith(f"https://127.0.0.1:{pod.ports['admin']}/console/login/"), link
    assert "Log in" in ask(urllib.parse.urlsplit(link.split()[0]).path)
    token = pod.exec("token", "create", "backend", "--role", "administer").strip()
    invitation = ask("/api/v1/invite", b"{}", Authorization=f"Bearer {token}")
    assert f"https://{DOMAIN}/invite/" in invitation, invitation


def secrets_stay_out_of_config_maps_and_members(release):
    pod = release.kubelet.pods()[0]
    public = release.kubernetes.run("kubectl", "get", "configmaps,statefulsets,services", "--output=json")
    for file in ["database.password", "cluster/gossip.keys"]:
        assert (pod.folder / "settings" / file).read_text().strip() not in public, file
    assert "PRIVATE KEY" not in public
    key = base64.b64decode(release.keys()["authority.key"])
    mounted = [file for mount in pod.container["volumeMounts"] for file in (pod.folder / mount["name"]).rglob("*")]
    assert all(file.read_bytes() != key for file in mounted if file.is_file())


def load_balancer_names_the_client(release):
    pod = release.kubelet.pods()[0]
    juliet = Client(pod, "juliet", b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 5223\r\n")
    assert "192.0.2.7" in pod.exec("session", "list")
    juliet.close()


def budget_allows_one_eviction_at_a_time(release):
    def is_evicted(name):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        try:
            return bool(release.kubernetes.call("POST", f"{PODS}/{name}/eviction", eviction))
        except urllib.error.HTTPError as error:
            assert error.code == 429, error
            return False

    first, second, _ = release.kubelet.pods()
    wait_for("an eviction", lambda: is_evicted(first.name))
    assert not is_evicted(second.name)
    release.kubelet.until("the end of the evicted member", lambda: first not in release.kubelet.pods())
    chat(*release.settle(3)[:2])


def scaling_up_adds_a_member_and_replaces_none(release):
    before = release.kubelet.pods()
    release.helm("upgrade", "--set=replicas=4")
    pods = release.settle(4)
    assert pods[:3] == before
    chat(pods[3], pods[0])
    release.helm("upgrade")
    assert release.settle(3) == before


def upgrade_replaces_one_by_one_and_keeps_the_authority(release):
    def are_all_replaced():
        assert len(release.kubelet.ready()) >= 2
        return not set(before) & set(release.kubelet.pods())

    before, keys = release.kubelet.pods(), release.keys()
    juliet = Client(before[0], "juliet")
    juliet.write("nurse", "from before")
    juliet.close()
    release.values["settings"]["limits"] = {"resources_max": 5}
    release.helm("upgrade")
    release.kubelet.until("new members", are_all_replaced)
    pods = release.settle(3)
    assert release.keys() == keys
    certificate = f"settings/certificates/{DOMAIN}.crt"
    assert (pods[0].folder / certificate).read_text() == (before[0].folder / certificate).read_text()
    assert "resources_max = 5\n" in (pods[0].folder / "settings/stentor.toml").read_text()
    nurse = Client(pods[1], "nurse")
    nurse.ask("", "<body>from before</body>")
    nurse.close()


def rendering_without_the_cluster_cannot_change_the_authority(release):
    manifests = release.helm("template", "--show-only=templates/secrets.yaml")
    apply = ["kubectl", "apply", "--dry-run=server", "--filename=-"]
    assert "immutable" in release.kubernetes.run(*apply, given=manifests, refused=True)


def members_run_with_the_secrets_of_the_user(release):
    release.uninstall()
    own = release.folder / "own"
    run(PROGRAM, "cluster", "init", own / "cluster")
    run(PROGRAM, "init", "--folder", own, DOMAIN)
    release.secret("generic", "own", f"--from-file={own}/cluster")
    release.secret("tls", "host", f"--cert={own}/certificates/{DOMAIN}.crt", f"--key={own}/certificates/{DOMAIN}.key")
    release.secret("generic", "bridge", "--from-literal=secret=a long secret of a bridge")
    release.values["settings"]["components"] = {"secrets": {f"irc.{DOMAIN}": "secrets/irc"}}
    release.helm(
        "install", "--set=replicas=2,cluster.existingSecret=own,hosts[0].tlsSecret=host,uploads.existingClaim=files",
        "--set=secretFiles.irc.name=bridge,secretFiles.irc.key=secret",
    )
    pods = release.settle(2)
    chat(*pods)
    for file in ["cluster/authority.crt", f"certificates/{DOMAIN}.crt"]:
        assert (pods[0].folder / "settings" / file).read_text() == (own / file).read_text(), file
    assert json.loads(pods[0].exec("--json", "status"))["uploads"]


def members_run_with_a_database_proxy_and_credentials_from_sidecars(release: Release) -> None:
    release.uninstall()
    database = urllib.parse.urlsplit(release.values["database"]["url"])
    proxy_port, bucket_port = free_ports(2)
    # The trial's kubelet replaces 0.0.0.0 with the pod's address, so each member has its own proxy.
    release.values["database"]["url"] = f"postgresql://stentor@0.0.0.0:{proxy_port}/postgres?sslmode=disable"
    proxy = {
        "name": "proxy", "image": "socat",
        "command": ["socat", f"TCP4-LISTEN:{proxy_port},bind=0.0.0.0,fork", f"TCP4:127.0.0.1:{database.port}"],
        "startupProbe": {"exec": {"command": ["socat", "/dev/null", f"TCP4:0.0.0.0:{proxy_port}"]}},
    }
    mount = {"name": "s3", "mountPath": "/run/s3"}
    write = "printf 'aws_access_key_id = a\\naws_secret_access_key = b\\n' >/run/s3/new"
    refresher = {
        "name": "refresher", "image": "sh", "volumeMounts": [mount],
        "command": ["sh", "-ec", f"umask 027; {write}; mv /run/s3/new /run/s3/credentials; exec tail -f /dev/null"],
        "startupProbe": {"exec": {"command": ["test", "-s", "/run/s3/credentials"]}},
    }
    release.values |= {
        "serviceAccount": {"create": True, "annotations": {"example.org/role": "chat"}},
        "sidecars": [proxy, refresher],
        "volumes": [{"name": "s3", "emptyDir": {"medium": "Memory"}}],
        "volumeMounts": [mount | {"readOnly": True}],
    }
    release.values["settings"].pop("components", None)
    # A member starts while its bucket does not respond, but not without the credentials.
    release.values["settings"]["s3"] = {
        "bucket": "uploads", "endpoint": f"http://127.0.0.1:{bucket_port}", "credentials_file": "/run/s3/credentials",
    }
    release.helm("install", "--set=replicas=2")
    pods = release.settle(2)
    chat(*pods)
    account = release.kubernetes.get("serviceaccounts", pods[0].spec["serviceAccountName"])
    assert account["metadata"]["annotations"]["example.org/role"] == "chat", account
    # A member leaves the cluster through its proxy.
    release.helm("upgrade", "--set=replicas=1")
    [pod] = release.settle(1)
    chat(pod, pod)
    release.uninstall()


with Trial() as trial:
    release = Release(trial)
    for check in [
        wrong_values_are_refused,
        database_urls_of_the_server_are_accepted,
        database_urls_with_a_password_are_refused_and_not_printed,
        values_of_the_manual_are_accepted,
        options_are_accepted,
        pods_have_a_service_account_only_if_asked,
        sidecar_is_confined_unless_it_has_its_own_security_context,
        admin_port_is_internal_and_off_until_named,
        public_url_follows_the_service,
        stored_certificates_need_no_files,
        three_members_form_a_cluster_and_pass_a_message,
        console_and_api_answer_at_another_member,
        secrets_stay_out_of_config_maps_and_members,
        load_balancer_names_the_client,
        budget_allows_one_eviction_at_a_time,
        scaling_up_adds_a_member_and_replaces_none,
        upgrade_replaces_one_by_one_and_keeps_the_authority,
        rendering_without_the_cluster_cannot_change_the_authority,
        members_run_with_the_secrets_of_the_user,
        members_run_with_a_database_proxy_and_credentials_from_sidecars,
    ]:
        trial.step(check, release)
