//! The files that `stentor setup --calls` writes.

use std::fs;
use std::path::Path;

use stentor_testkit::program::{initialised, run};

/// Runs the command, and returns its exit code and everything that it has printed.
fn set_up(folder: &Path, domain: &str, options: &[&str]) -> (Option<i32>, String) {
    let output =
        run(folder, &[&["setup", domain, "--calls", "--coturn-config", "coturn.conf"], options].concat());
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn servers(config: &str) -> &str {
    config.lines().find(|line| line.starts_with("servers = ")).unwrap()
}

#[test]
fn mistyped_domain_is_refused_and_its_servers_are_replaced() {
    let folder = initialised();
    let folder = folder.path();
    let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
    let before = read("stentor.toml");
    let (code, printed) = set_up(folder, "exmaple.org", &[]);
    assert!(code == Some(1) && printed.contains("Pass one of these: example.org"), "{printed}");
    assert!(read("stentor.toml") == before && !folder.join("coturn.conf").exists());

    let (code, printed) = set_up(folder, "example.org", &[]);
    assert!(code == Some(0) && !printed.contains("was kept"), "{printed}");
    let right = read("stentor.toml");
    // Version 0.2.0 wrote these files for the mistyped domain.
    fs::write(folder.join("stentor.toml"), right.replace(":example.org:3478", ":exmaple.org:3478")).unwrap();
    fs::write(folder.join("coturn.conf"), read("coturn.conf").replace("=example.org", "=exmaple.org"))
        .unwrap();
    assert_eq!(set_up(folder, "example.org", &[]).0, Some(0));
    assert_eq!(servers(&read("stentor.toml")), servers(&right));

    let own = right.replace(":example.org:3478", ":turn.example.org:3478");
    fs::write(folder.join("stentor.toml"), &own).unwrap();
    let (_, printed) = set_up(folder, "example.org", &[]);
    assert!(printed.contains("calls.servers was kept: stun:turn.example.org:3478"), "{printed}");
    assert_eq!(read("stentor.toml"), own);
}

#[test]
fn public_address_can_be_a_name_in_dynamic_dns() {
    let folder = initialised();
    let folder = folder.path();
    let (_, printed) =
        set_up(folder, "example.org", &["--public-ip", "home.example.net", "--private-ip", "10.0.0.5"]);
    assert!(printed.contains("restart coturn after each change"), "{printed}");
    let written = fs::read_to_string(folder.join("coturn.conf")).unwrap();
    assert!(
        written.contains("\nexternal-ip=home.example.net\nexternal-ip=home.example.net/10.0.0.5\n"),
        "{written}"
    );
    for wrong in ["192.0.2", "192.0.2.300", "home", "a.example/b", "a.example\nno-auth"] {
        assert_eq!(set_up(folder, "example.org", &["--public-ip", wrong]).0, Some(2), "{wrong}");
    }
}
