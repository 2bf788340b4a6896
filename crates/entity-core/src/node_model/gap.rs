//! The headers (XEP-0131) that tell a subscriber that notifications of a node were dropped. Unlike a `<body/>`, they make
//! no chat message of their stanza, and unlike an internal element, they reach clients and other servers.

use super::notification::NotificationSubject;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Jid, Stanza};

const NS: &str = "http://jabber.org/protocol/shim";
const SERVICE: &str = "Gap-Service";
const NODE: &str = "Gap-Node";

/// Adds the headers for the subscription of this subject.
pub fn add_headers(stanza: &mut Stanza, subject: &NotificationSubject) {
    let mut headers = ElementBuilder::new("headers", NS);
    for (name, value) in [(SERVICE, subject.service.as_str()), (NODE, &*subject.node)] {
        headers = headers.open("header", NS).attr("name", name).text(value).close();
    }
    stanza.push(&headers.build());
}

/// The subscription whose gap a stanza reports, if it does.
pub fn reported(stanza: &Stanza) -> Option<NotificationSubject> {
    let headers = stanza.child("headers", NS)?;
    let value =
        |name: &str| Some(headers.children().find(|header| header.attribute("name") == Some(name))?.text());
    let service = Jid::parse(&value(SERVICE)?).ok()?;
    Some(NotificationSubject::of_subscription(service, &value(NODE)?, stanza.to()?.clone()))
}
