//! `runtime.threads`

use std::time::{Duration, Instant};

use stentor_testkit::program::{ServerProcess, initialised, stentor};

const TIMEOUT: Duration = Duration::from_secs(20);

fn arbiters(server: &ServerProcess) -> usize {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", server.process.id())).expect("it runs");
    let names = tasks.filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("comm")).ok());
    names.filter(|name| name.starts_with("actix-rt")).count()
}

#[test]
fn setting_decides_the_number_of_arbiters() {
    let folder = initialised();
    for threads in [1, 5] {
        let mut serve = stentor(folder.path(), &["serve"]);
        let mut server = ServerProcess::spawn(serve.env("STENTOR__RUNTIME__THREADS", threads.to_string()));
        server.wait_for("ready");
        // A thread that an arbiter starts has the arbiter's name until it has set its own.
        let started = Instant::now();
        while arbiters(&server) != threads {
            assert!(started.elapsed() < TIMEOUT, "{} arbiters instead of {threads}", arbiters(&server));
            std::thread::yield_now();
        }
    }
}
