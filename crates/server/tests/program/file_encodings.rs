//! Files that another program has saved again, with other encodings or line ends.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use stentor_testkit::program::{ServerProcess, initialised, run, stentor};

/// A backup with an account of example.org.
fn backup(folder: &Path) -> String {
    let server = ServerProcess::start(folder);
    let added = run(folder, &["user", "create", "romeo@example.org", "--password", "grün"]);
    assert!(added.status.success());
    assert!(run(folder, &["backup", "kept"]).status.success());
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
    fs::read_to_string(folder.join("kept")).expect("it is there")
}

#[test]
fn resaved_backup_is_restored() {
    let folder = initialised();
    let folder = folder.path();
    let text = backup(folder);
    fs::remove_dir_all(folder.join("data/store")).expect("removed");
    let warnings = run(folder, &["restore", "kept"]).stderr;
    let windows = text.replace('\n', "\r\n");
    let utf_16 = format!("\u{feff}{windows}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (how, bytes) in [
        ("the line ends of Windows", format!("\u{feff}{windows}").into_bytes()),
        ("UTF-16", utf_16),
        (
            "a comment and empty lines",
            format!("# Monday\n// at night\n\n{}\n\n", text.replace('\n', "\n\n")).into(),
        ),
        ("blanks", text.replace('\n', " \t\n  ").into()),
        ("no last line end", text.trim_end().into()),
    ] {
        fs::remove_dir_all(folder.join("data/store")).expect("removed");
        fs::write(folder.join("again"), bytes).expect("written");
        let restored = run(folder, &["restore", "again"]);
        assert!(restored.status.success(), "{how}: {}", String::from_utf8_lossy(&restored.stderr));
        assert_eq!(restored.stderr, warnings, "{how}");
    }
    fs::remove_dir_all(folder.join("data/store")).expect("removed");
    fs::write(folder.join("again"), &text[..text.len() - 10]).expect("written");
    let refused = String::from_utf8(run(folder, &["restore", "again"]).stderr).expect("text");
    assert!(refused.contains("the backup is incomplete: it is truncated after line"), "{refused}");
}

#[test]
fn restore_names_accounts_without_a_host() {
    let folder = initialised();
    let folder = folder.path();
    backup(folder);
    let other = folder.join("other");
    assert!(run(folder, &["init", "example.net", "--folder", "other"]).status.success());
    let restored = run(&other, &["restore", "../kept"]);
    assert!(restored.status.success());
    let stderr = String::from_utf8(restored.stderr).expect("text");
    assert!(stderr.starts_with("stentor: the backup has accounts of example.org (1)"), "{stderr}");
}

#[test]
fn backup_of_a_stopped_server_goes_through_a_pipe() {
    let old = initialised();
    let new = initialised();
    backup(old.path());
    // The new server has made a secret of its own.
    backup(new.path());
    let secret = |folder: &Path, name: &str| fs::read(folder.join("data").join(name)).expect("it is there");
    let own = secret(new.path(), "secret");
    fs::remove_dir_all(new.path().join("data/store")).expect("removed");
    let mut writer = stentor(old.path(), &["backup", "-"]).stdout(Stdio::piped()).spawn().expect("it runs");
    let pipe = writer.stdout.take().expect("it is piped");
    let restored = stentor(new.path(), &["restore", "-"]).stdin(pipe).output().expect("it runs");
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    assert!(writer.wait().expect("it ends").success());
    assert_eq!(secret(new.path(), "secret"), secret(old.path(), "secret"));
    assert_eq!(secret(new.path(), "secret.old"), own);
}
