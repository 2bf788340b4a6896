//! The messages to the service manager, and the pages of the manual.

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use rustix::process::Signal;

use stentor_testkit::program::{ServerProcess, initialised, run, stentor};

/// A generous timeout, which only keeps the test from hanging.
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn service_manager_is_notified_of_each_state() {
    let folder = initialised();
    let folder = folder.path();
    let socket = folder.join("notify.sock");
    let manager = UnixDatagram::bind(&socket).expect("bound");
    manager.set_read_timeout(Some(TIMEOUT)).expect("set");
    let next_notification = || {
        let mut bytes = [0; 1_024];
        let length = manager.recv(&mut bytes).expect("the server tells something");
        String::from_utf8_lossy(&bytes[..length]).trim_end().to_owned()
    };

    let mut server = ServerProcess::spawn(stentor(folder, &["serve"]).env("NOTIFY_SOCKET", &socket));
    assert_eq!(next_notification(), "STATUS=the server is starting: it is opening its store");
    assert_eq!(next_notification(), "READY=1\nSTATUS=serves example.org");
    server.wait_for("ready");

    assert!(run(folder, &["reload"]).status.success());
    assert!(next_notification().starts_with("RELOADING=1\nMONOTONIC_USEC="));
    assert_eq!(next_notification(), "READY=1");
    // The server continues with the old configuration.
    std::fs::write(folder.join("stentor.toml"), "nonsense").expect("written");
    server.signal(Signal::HUP);
    assert!(next_notification().starts_with("RELOADING=1\n"));
    assert_eq!(next_notification(), "READY=1");

    server.signal(Signal::TERM);
    assert_eq!(next_notification(), "STOPPING=1\nSTATUS=the server is stopping");
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn manual_has_a_page_for_each_command() {
    let folder = tempfile::tempdir().expect("a folder");
    assert!(run(folder.path(), &["manual", "."]).status.success());
    let page = |name: &str| std::fs::read_to_string(folder.path().join(name)).expect("a page");
    assert!(page("stentor.1").contains("Exit codes"), "what --help ends with");
    assert!(page("stentor-user-create.1").contains("Create an account"));
}
