//! Members warn while their shared settings or their clocks differ.

use std::fs;

use stentor_testkit::server::{TestCluster, cluster};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 2] = ["a", "b"];

/// Waits until the status, the overview and the metrics of each member have an alert with this text, or have none of
/// this subject.
fn wait_for_alert(cluster: &TestCluster, subject: &str, is_urgent: bool, text: Option<&str>) -> Result {
    let matches = |concerns: Option<&serde_json::Value>| {
        let concerns = concerns.and_then(|concerns| concerns.as_array()).into_iter().flatten();
        let mut of_subject =
            concerns.filter(|concern| concern.get("subject").is_some_and(|found| found == subject));
        match text {
            Some(text) => of_subject.any(|concern| concern.to_string().contains(text)),
            None => of_subject.next().is_none(),
        }
    };
    let metric = format!("stentor_health_alerts{{subject=\"{subject}\",urgent=\"{is_urgent}\"}}");
    for (position, name) in MEMBERS.into_iter().enumerate() {
        cluster.wait_until(&format!("{name} has the alert {text:?}"), |cluster| {
            let status = cluster.run_json(name, &["status"])?;
            let overview = cluster.run_json(name, &["overview"])?;
            Ok(matches(status.get("concerns"))
                && matches(overview.pointer(&format!("/members/{position}/concerns")))
                && cluster.metric(name, &metric)? == u64::from(text.is_some()))
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn rolling_change_of_a_seal_warns_until_it_is_complete() -> Result {
    const SEALED: &str = "[[profile]]\nsealed = true";
    let mut cluster = cluster(&MEMBERS)?;
    cluster.start(&MEMBERS)?;
    cluster.reload("a", SEALED)?;
    let text = "differ in profile.default.sealed: one value is in force on a; another on b.";
    wait_for_alert(&cluster, "settings", false, Some(text))?;

    // A member that differs can still start.
    cluster.kill("b");
    cluster.start(&["b"])?;
    wait_for_alert(&cluster, "settings", false, Some(text))?;
    cluster.wait_until("the log names it", |cluster| Ok(cluster.full_log("a").contains(text)))?;

    cluster.reload("b", SEALED)?;
    wait_for_alert(&cluster, "settings", false, None)
}

#[test]
#[ignore = "needs PostgreSQL, libfaketime"]
fn wrong_clock_warns_until_it_is_corrected() -> Result {
    let mut cluster = cluster(&MEMBERS)?;
    let clock = cluster.folder().join("clock");
    let set_clock = |offset: &str| {
        let next = clock.with_extension("next");
        fs::write(&next, offset).and_then(|()| fs::rename(&next, &clock)).map_err(|error| error.to_string())
    };
    set_clock("+600\n")?;
    for (variable, value) in [
        ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
        ("FAKETIME_TIMESTAMP_FILE", &*clock.to_string_lossy()),
        ("FAKETIME_CACHE_DURATION", "1"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ] {
        cluster.set_variable("b", variable, value);
    }
    cluster.start(&MEMBERS)?;
    wait_for_alert(
        &cluster,
        "member",
        true,
        Some("The clock of b is about 10 minutes ahead of the clock of a."),
    )?;
    set_clock("+0\n")?;
    wait_for_alert(&cluster, "member", true, None)?;
    // libfaketime removes its shared memory only at a normal exit.
    cluster.run_json("b", &["stop"])?;
    cluster.wait_for_exit("b").map(drop)
}
