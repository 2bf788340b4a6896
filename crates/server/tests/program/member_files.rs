//! The warnings about the files of a cluster member: its certificates, and its folder of uploads.

use std::fs;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use stentor_testkit::checked::wait_for;
use stentor_testkit::database::{MEMBER, TestDatabase};
use stentor_testkit::program::{ServerProcess, initialised, run};

use crate::postgres::{on, with_certificates};

#[test]
#[ignore = "needs PostgreSQL"]
fn expired_ca_is_reported_until_it_is_removed() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let folder = folder.path();
    let mut server = ServerProcess::spawn(&mut on(&postgres, folder, &["serve"], MEMBER));
    server.wait_for("ready");
    let authority = folder.join("cluster/authority.crt");
    let current = fs::read_to_string(&authority).unwrap();
    let mut old = CertificateParams::default();
    old.not_after = date_time_ymd(2001, 1, 1);
    let old = old.self_signed(&KeyPair::generate().unwrap()).unwrap().pem();
    for (text, is_reported) in [(format!("{current}{old}"), true), (current, false)] {
        fs::write(&authority, text).unwrap();
        assert!(run(folder, &["reload"]).status.success());
        let status = String::from_utf8(run(folder, &["status"]).stdout).unwrap();
        assert_eq!(
            status.contains("The certificate of the cluster's CA has expired"),
            is_reported,
            "{status}"
        );
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn member_with_its_own_upload_folder_is_named() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    let folder = folder.path();
    assert!(run(folder, &["cluster", "init", "cluster", "--member", "a", "--member", "b"]).status.success());
    let start = |name: &str, data: &str, uploads: &str| {
        let own = [
            ("STENTOR__DATA", data),
            ("STENTOR__WEB__LISTEN", "['127.0.0.1:0']"),
            ("STENTOR__WEB__UPLOADS", uploads),
            ("STENTOR__CLUSTER__NAME", name),
            ("STENTOR__CLUSTER__CERTIFICATE", &format!("cluster/{name}.crt")),
            ("STENTOR__CLUSTER__KEY", &format!("cluster/{name}.key")),
        ];
        let mut server =
            ServerProcess::spawn(&mut on(&postgres, folder, &["serve"], &[MEMBER, &own].concat()));
        server.wait_for("ready");
        server
    };
    let is_named = || {
        let status = String::from_utf8(run(folder, &["status"]).stdout).unwrap();
        status.contains("one folder is used by a; another by b")
    };
    let _a = start("a", "data", "../shared");
    let b = start("b", "b", "own");
    fs::create_dir(folder.join("shared/files/ab")).unwrap();
    wait_for("the member is named", is_named);
    b.signal(rustix::process::Signal::TERM);
    b.wait_for_exit();
    let _b = start("b", "b", "../shared");
    wait_for("the warning ends", || !is_named());
}
