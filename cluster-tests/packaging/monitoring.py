"""Tests the alert rules with promtool, and all queries at a Prometheus that watched a chaos run."""

import json
import math
import os
import re
import signal
import time
import tomllib
import urllib.parse

from trial import DEADLINE, PROGRAM, ROOT, Trial, free_ports, opener, run, wait_for

FILES = ROOT / "packaging/monitoring"
# Prometheus needs about eight seconds until it has seen all members, and the watch begins only then.
SCHEDULE = "14 kill 8 1\n26 partition 9 2\n39 database-freeze 6\n"
# The faults make these conditions true, though not for the minutes after which an alert fires.
PROVOKED = {
    "StentorUnavailable", "StentorDown", "StentorNotReady", "StentorLeaseExpired", "StentorMemberMissing",
    "StentorMembersUnlinked",
}
NEVER = {"StentorNotMonitored", "StentorCertificateExpiring", "StentorDataUnreadable", "StentorUploadsRefused",
         "StentorUploadsFailing"}
VARIABLES = {"$job": "stentor", "$instance": ".*", "$__rate_interval": "10s"}


def start_server_with_backups(trial):
    """A cluster has no scheduled backups, so their metrics come from a single server. Returns its scrape job."""
    folder, [port] = trial.folder / "single", free_ports(1)
    run(PROGRAM, "init", "--folder", folder, "one.test")
    (folder / "stentor.toml").write_text(f"""
        host = [{{ domain = "one.test" }}]
        listen = {{ c2s = ["127.0.0.1:0"], c2s_tls = [] }}
        web.listen = []
        federation.enabled = false
        http.listen = ["127.0.0.1:{port}"]
        backups.folder = "backups"
    """)
    trial.start("single", PROGRAM, "--config", folder / "stentor.toml", "serve")
    return {
        "job_name": "backups",
        "static_configs": [{"targets": [f"127.0.0.1:{port}"]}],
        "metric_relabel_configs": [{"source_labels": ["__name__"], "regex": "stentor_backup_.*", "action": "keep"}],
    }


class Watch:
    """A Prometheus, and the chaos run that it watches."""

    def __init__(self, trial):
        folder = trial.folder
        backups_job = start_server_with_backups(trial)
        (folder / "schedule").write_text(SCHEDULE)
        self.chaos = trial.start(
            "chaos", ROOT / "scripts/chaos", "--minutes=0.7", "--clients=12", "--rate=20",
            "--traffic=chats,sleep,logins,webhooks", f"--schedule={folder}/schedule",
            env={**os.environ, "TMPDIR": str(folder)}, ending=signal.SIGINT,
        )
        self.targets = wait_for("the members' settings", lambda: self.members(folder))
        job = {"job_name": "stentor", "static_configs": [{"targets": self.targets}]}
        (folder / "prometheus.yml").write_text(json.dumps({
            # A member whose database hangs needs two seconds to answer.
            "global": {"scrape_interval": "2500ms", "evaluation_interval": "2500ms"},
            "rule_files": [str(FILES / "alerts.yml")],
            "scrape_configs": [job, backups_job],
        }))
        [self.port] = free_ports(1)
        trial.start(
            "prometheus", "prometheus", f"--config.file={folder}/prometheus.yml",
            f"--storage.tsdb.path={folder}/prometheus", f"--web.listen-address=127.0.0.1:{self.port}",
        )
        self.start = wait_for("Prometheus to see three members", self.all_ready)
        self.end = None

    def members(self, folder):
        assert self.chaos.poll() is None, "the chaos run has ended"
        # The second server's settings are written last.
        for other in folder.glob("stentor-chaos-*/other.toml"):
            files = [other.with_name(f"member{number}.toml") for number in (1, 2, 3)]
            return [tomllib.loads(file.read_text())["http"]["listen"][0] for file in files]

    def all_ready(self):
        try:
            return len(self.ask("query", query="stentor_build_info")["result"]) == 3 and time.time()
        except OSError:
            return None

    def ask(self, path, **parameters):
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with opener().open(url, timeout=DEADLINE) as answer:
            return json.load(answer)["data"]

    def series(self, query):
        """The labels of each series for which the query has a number at some time of the run."""
        for name, value in VARIABLES.items():
            query = query.replace(name, value)
        result = self.ask("query_range", query=query, start=self.start, end=self.end, step=1)["result"]
        return [it["metric"] for it in result if any(math.isfinite(float(value)) for _, value in it["values"])]

    def rules(self):
        return [rule for group in self.ask("rules")["groups"] for rule in group["rules"]]


def rules_pass_their_tests():
    run("promtool", "check", "rules", FILES / "alerts.yml")
    run("promtool", "test", "rules", FILES / "alerts.test.yml")


def metrics_follow_the_conventions(watch):
    def metrics():
        # The third member is the one that no fault stops.
        text = opener().open(f"http://{watch.targets[2]}/metrics", timeout=DEADLINE).read().decode()
        return "stentor_cluster_members" in text and text

    run("promtool", "check", "metrics", given=wait_for("the metrics of a member", metrics))


def chaos_run_keeps_the_promise(watch):
    assert watch.chaos.wait(2 * DEADLINE) == 0
    # The run ends by stopping all members, which is no fault. So the queries end when all were last ready.
    query = "max_over_time(timestamp(sum(stentor_ready) == 3)[5m:1s])"
    watch.end = watch.ask("query", query=query)["result"][0]["value"][1]


def each_part_of_each_rule_finds_series(watch):
    assert len(watch.rules()) == (FILES / "alerts.yml").read_text().count("- alert:")
    for rule in watch.rules():
        assert rule["health"] == "ok", rule
        selectors = re.findall(r"\b(?:stentor_\w+|up)\b(?:\{[^}]*\})?", rule["query"])
        assert selectors and all(map(watch.series, selectors)), rule["query"]
        # An alert has at least the labels of its series.
        labels = set(re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"]))
        assert all(labels <= set(series) for series in watch.series(rule["query"])), rule


def faults_meet_the_conditions_of_their_alerts(watch):
    met = {rule["name"] for rule in watch.rules() if watch.series(rule["query"])}
    assert PROVOKED <= met and not NEVER & met, met


def each_query_of_the_dashboard_has_numbers(watch):
    dashboard = json.loads((FILES / "dashboard.json").read_text())
    targets = [target for panel in dashboard["panels"] if panel["type"] != "row" for target in panel["targets"]]
    assert targets
    for target in targets:
        found, labels = watch.series(target["expr"]), set(re.findall(r"\{\{(\w+)\}\}", target["legendFormat"]))
        assert found and all(labels <= set(series) for series in found), (target, found)
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            values = {series[label] for series in watch.series(selector)}
            assert values == {"job": {"stentor"}, "instance": set(watch.targets)}[label], variable


with Trial() as trial:
    trial.step(rules_pass_their_tests)
    watch = Watch(trial)
    for check in [
        metrics_follow_the_conventions,
        chaos_run_keeps_the_promise,
        each_part_of_each_rule_finds_series,
        faults_meet_the_conditions_of_their_alerts,
        each_query_of_the_dashboard_has_numbers,
    ]:
        trial.step(check, watch)
