//! `runtime.threads`

use crate::process::{Server, initialised, stentor};

#[test]
fn setting_decides_the_number_of_arbiters() {
    let folder = initialised();
    for threads in [1, 5] {
        let mut serve = stentor(folder.path(), &["serve"]);
        let mut server = Server::of(serve.env("STENTOR__RUNTIME__THREADS", threads.to_string()));
        server.wait_for("ready");
        let tasks = std::fs::read_dir(format!("/proc/{}/task", server.process.id())).expect("it runs");
        let names = tasks.filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("comm")).ok());
        assert_eq!(names.filter(|name| name.starts_with("actix-rt")).count(), threads);
    }
}
