//! The settings in `[federation]`.

use rcgen::SanType;

use stentor_testkit::checked::address;
use stentor_testkit::checked::peer::{DOMAIN, header, message, proved};
use stentor_testkit::client::{Client, TlsSetup};

use super::{Live, Row};

pub(super) const ROWS: &[Row] = &[
    ("federation.proof", "'either'", |live| !needs_certificate(live, "montague.example")),
    ("federation.certificate", "['capulet.example']", |live| needs_certificate(live, DOMAIN)),
    ("federation.either", "[]", |live| needs_certificate(live, DOMAIN)),
    ("federation.blocked", "['capulet.example']", |live| offer(live).is_none()),
    ("federation.authorities", "['example.net.crt']", |live| !is_offered(live, "EXTERNAL")),
    ("federation.bidirectional", "false", |live| !is_offered(live, "<bidi")),
    ("federation.strangers", "false", stranger_is_not_heard),
    ("federation.bytes_per_second_max", "1_000", many_messages_arrive_late),
    ("federation.servers", "{ 'capulet.example' = 'OTHER' }", connects_to_the_other_server),
];

/// A server with a certificate of its domain.
fn certified(live: &Live) -> TlsSetup {
    let name = SanType::DnsName(DOMAIN.try_into().unwrap());
    let certified = live.server.authority().user(&[], |params| params.subject_alt_names.push(name));
    TlsSetup { certificate: Some((certified.certificate, certified.key)), ..TlsSetup::new("example.org") }
}

/// The features that a certified server is offered, if it gets any.
fn offer(live: &Live) -> Option<String> {
    let mut peer = Client::peer(&live.server, address("peer"), &certified(live));
    peer.send(&header(DOMAIN));
    peer.gets_features().then(|| peer.until("</stream:features>"))
}

fn is_offered(live: &Live, feature: &str) -> bool {
    offer(live).unwrap().contains(feature)
}

/// True if a domain cannot prove itself by dialback (XEP-0220).
fn needs_certificate(live: &Live, domain: &str) -> bool {
    let mut peer = Client::peer(&live.server, address("peer"), &TlsSetup::new("example.org"));
    peer.send(&header(domain));
    peer.until("</stream:features>");
    peer.send(&format!("<db:result from='{domain}' to='example.org'>key</db:result>"));
    peer.until("</db:result>").contains("A valid certificate is required")
}

fn stranger_is_not_heard(live: &Live) -> bool {
    let mut romeo = live.romeo();
    let mut peer = proved(&live.server, &certified(live), "");
    peer.send(&message("hello"));
    !live.gets(&mut romeo, "<body>hello</body>")
}

fn many_messages_arrive_late(live: &Live) -> bool {
    let mut romeo = live.romeo();
    let mut peer = proved(&live.server, &certified(live), "");
    let long = "x".repeat(9_000);
    let many: String = (0..20).map(|_| message(&long)).collect();
    peer.send(&(many + &message("last")));
    !live.gets(&mut romeo, "<body>last</body>")
}

fn connects_to_the_other_server(live: &Live) -> bool {
    let tried = live.server.told(&["s2s", "check", DOMAIN]);
    live.server.keeps(DOMAIN);
    tried["tried"][0]["port"] == live.closed[1].1.port()
}
