//! A web service checks the logins of a cluster. Any member creates accounts, and ends the sessions of disabled people.

use stentor_testkit::client::TestClient;
use stentor_testkit::mock_service::MockService;
use stentor_testkit::server::{self, TestServer, TlsMode};

const MEMBERS: [&str; 2] = ["a", "b"];
/// The number of users. It is large enough that both members serve some.
const USERS: usize = 6;

#[test]
#[ignore = "needs PostgreSQL"]
fn surviving_member_ends_the_sessions_of_disabled_users() -> Result<(), String> {
    let mut cluster = server::cluster(&MEMBERS)?;
    let service = MockService::start();
    service.respond_always(200, r#"{"allow":true}"#);
    for member in MEMBERS {
        cluster.set(member, "HOST__0__LOGIN__PROVIDER", "http");
        cluster.set(member, "HOST__0__LOGIN__RECHECK_SECONDS", "1");
        cluster.set(member, "HOST__0__LOGIN__HTTP__URL", &service.url);
    }
    cluster.start(&MEMBERS)?;
    let address = cluster.client_address("b", TlsMode::Direct);
    let log_in =
        |number| TestClient::log_in(address, cluster.ca_file(), &format!("u{number}"), "any", "desk");
    let clients = (0..USERS).map(log_in).collect::<Result<Vec<_>, _>>()?;

    cluster.kill("a");
    cluster.wait_until_stable(&["b"])?;
    assert_eq!(cluster.run_json("b", &["user", "list"])?.as_array().map(Vec::len), Some(USERS));
    cluster.wait_until("all sessions are there", |cluster| {
        Ok(cluster.metric("b", "stentor_sessions")? == USERS as u64)
    })?;
    service.respond_always(200, r#"{"allow":false}"#);
    cluster.wait_until("no session is left", |cluster| Ok(cluster.metric("b", "stentor_sessions")? == 0))?;
    drop(clients);
    Ok(())
}
