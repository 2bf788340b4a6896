//! The program where the system allows it few file descriptors.

use std::path::Path;
use std::process::Command;

use stentor_testkit::program::{ServerProcess, initialised, run, stentor};

/// The command for a server with these limits, which are `ulimit` commands of the shell.
fn limited(folder: &Path, limits: &str) -> Command {
    let serve = stentor(folder, &["serve"]);
    let mut limited = Command::new("sh");
    limited.args(["-c", &format!("{limits} && exec \"$0\" serve")]).arg(serve.get_program());
    limited.current_dir(folder);
    for (name, value) in serve.get_envs() {
        match value {
            Some(value) => limited.env(name, value),
            None => limited.env_remove(name),
        };
    }
    limited
}

/// The number of streams follows from what the system allows. Only somebody who asks for more gets a warning.
#[test]
fn default_number_of_streams_causes_no_warning() {
    let folder = initialised();
    let mut server = ServerProcess::spawn(&mut limited(folder.path(), "ulimit -Sn 256 && ulimit -Hn 1024"));
    let events = server.events_until("ready");
    let about_streams: Vec<_> = events.iter().filter(|event| event.get("streams_max").is_some()).collect();
    assert!(about_streams.is_empty(), "{about_streams:?}");
}

/// With few file descriptors, the server closes silent connections, and still responds to the operator.
#[test]
fn operator_is_served_despite_few_descriptors() {
    let folder = initialised();
    let mut limited = limited(folder.path(), "ulimit -Sn 60 && ulimit -Hn 400");
    limited.env("STENTOR__LISTEN__C2S", "['127.0.0.1:0']");
    limited.env("STENTOR__LIMITS__UNAUTHENTICATED_PER_ADDRESS_MAX", "1000");
    limited.env("STENTOR__LIMITS__STREAMS_MAX", "100000");
    let mut server = ServerProcess::spawn(&mut limited);
    let message = "too few file descriptors for limits.streams_max: raise the hard limit (LimitNOFILE= of systemd, ulimit \
                   -Hn), or lower the setting";
    let warning = server.wait_for(message);
    let numbers = ["streams_max", "descriptors", "streams"].map(|field| warning[field].as_u64());
    assert_eq!(numbers, [Some(100_000), Some(400), Some(200)], "the limit was raised");
    let listening = server.wait_for("listening");
    let address = listening["address"].as_str().expect("text");
    let clients: Vec<_> = (0..300).map(|_| std::net::TcpStream::connect(address)).collect();
    server.wait_for("too many connections; closed one that had not logged in");
    assert!(run(folder.path(), &["status"]).status.success());
    drop(clients);
    assert!(run(folder.path(), &["stop", "--now"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}
