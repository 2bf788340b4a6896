//! The ports of a configuration that has no section `[web]` or `[federation]`.

use stentor_testkit::program::{initialised, stentor};

#[test]
fn check_lists_the_ports_of_a_private_server() {
    let folder = initialised();
    let text = "[[host]]\ndomain = 'example.org'\n[listen]\nc2s = ['127.0.0.1:5222']\nc2s_tls = ['127.0.0.1:5270']\n";
    std::fs::write(folder.path().join("stentor.toml"), text).expect("written");
    let checked = stentor(folder.path(), &["check"]).env_clear().output().expect("it runs");
    let stdout = String::from_utf8_lossy(&checked.stdout);
    let ports: Vec<_> = stdout.lines().filter(|line| line.starts_with("port for")).collect();
    let expected = [
        "port for clients: 127.0.0.1:5222, only for this machine (listen.c2s)",
        "port for clients: 127.0.0.1:5270, only for this machine (listen.c2s_tls)",
        "port for browsers and uploads: 127.0.0.1:5443, only for this machine (web.listen)",
        "port for other servers: 127.0.0.1:5269, only for this machine (federation.listen)",
    ];
    assert_eq!(ports, expected, "{stdout}");
    assert!(
        stdout.contains("federation.listen_tls: is disabled, because listen.c2s_tls uses its default port"),
        "{stdout}"
    );
    assert!(checked.status.success());
}
