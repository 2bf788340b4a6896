//! Requests for features that this server does not offer. They change nothing.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::{TestClient, TestTlsConfig, header};
use stentor_testkit::scram::ClientChannelBinding;

pub(crate) const ROWS: &[SecurityCase] =
    &[("S023 no compression", compression), ("S064 features are the same for all", same_features)];

/// Namespaces of features that this server does not have. A release that adds one of them must also test its rows.
const ABSENT: &[&str] =
    &["http://jabber.org/protocol/compress", "http://jabber.org/features/compress", "urn:xmpp:sasl:upgrade"];

fn assert_absent(features: &str) {
    for namespace in ABSENT {
        assert!(!features.contains(namespace), "{namespace}: {features}");
    }
}

fn compression(server: &CheckedServer) {
    server.ensure_account("s023@example.org");
    let compress = "<compress xmlns='http://jabber.org/protocol/compress'><method>zlib</method></compress>";
    let from = address("S023");
    // `nothing_before_tls` tests this without TLS. Here the client requests it before authentication, after it, and
    // with a resource.
    let (unauthenticated, features) = TestClient::starttls(server, from, "example.org");
    assert_absent(&features);
    let authenticated = TestClient::authenticated(server, from, "s023@example.org");
    let bound = TestClient::online(server, from, "s023@example.org/a");
    for (stage, mut client) in
        [("stranger", unauthenticated), ("authenticated", authenticated), ("bound", bound)]
    {
        client.send(compress);
        // XEP-0138 3: the stream continues unchanged.
        let failure = client.read_until("</failure>");
        assert!(failure.contains("<unsupported-method"), "{stage}: {failure}");
        client.send("</stream:stream>");
        assert!(client.read_to_end().ends_with("</stream:stream>"), "{stage}");
    }
}

/// The stream features do not depend on the address that a client claims before it has authenticated.
fn same_features(server: &CheckedServer) {
    server.ensure_account("s064@example.org");
    let features = |from: &str| {
        let setup = TestTlsConfig::new("example.org");
        let mut client = TestClient::connect_tls(server, address("S064 same"), &setup).unwrap();
        client.send(&header("example.org").replace("<stream:stream ", &format!("<stream:stream {from} ")));
        let all = client.read_until("</stream:features>");
        let features = all.split_once("<stream:features>").unwrap().1.to_owned();
        // They are also the same after a failed login.
        client.authenticate("SCRAM-SHA-256", "s064", "wrong", &ClientChannelBinding::None).unwrap_err();
        client.authenticate("SCRAM-SHA-256", "s064", PASSWORD, &ClientChannelBinding::None).unwrap();
        features
    };
    let nobody = features("");
    assert_eq!(nobody, features("from='s064@example.org'"));
    assert_eq!(nobody, features("from='nobody64@example.org'"));
    assert_eq!(nobody, features("from='s064@example.net'"));
}
