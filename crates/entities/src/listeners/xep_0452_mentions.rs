//! XEP-0452 MUC Mention Notifications, version 0.2.2. If a message mentions (XEP-0372) a person who belongs to the
//! room but is not there, the room sends him the message as mail. The mention contains his bare JID, or the room's
//! address with the nickname that is reserved for him.

use crate::protocol;
use crate::room::{Affiliation, Fact, InRoom, Listener};
use crate::stanza::xep_0297_forwarding::Forwarded;
use std::collections::BTreeSet;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, FullJid, Jid, MessageType, Stanza, ns};

const NS: &str = "urn:xmpp:mmn:0";
const REFERENCES: &str = "urn:xmpp:reference:0";

/// Notifies the people whom messages mention.
#[derive(Default)]
pub(crate) struct Mentions;

impl Listener for Mentions {
    fn hear(room: &mut InRoom<'_, Self>, fact: Fact<'_>) {
        if let Fact::Said(message) = fact {
            room.notify_mentioned(message);
        }
    }
}

impl InRoom<'_, Mentions> {
    /// Notifies the people whom a message mentions. `said` is the message as occupants get it.
    pub(super) fn notify_mentioned(&mut self, said: &Stanza) {
        if !self.config().forwards_mentions || !said.has_child("reference", REFERENCES) {
            return;
        }
        let references = said.children().filter(|child| child.is("reference", REFERENCES));
        let mentioned = references.filter_map(|child| {
            let reference = said.element(child);
            let uri =
                reference.attribute("uri").filter(|_| reference.attribute("type") == Some("mention"))?;
            self.mentioned(&Jid::parse(uri.strip_prefix("xmpp:")?).ok()?)
        });
        let mentioned: BTreeSet<BareJid> =
            mentioned.filter(|person| self.occupants().clients().of(person).next().is_none()).collect();
        let Some(forwarded) = Forwarded::of(said, Some(self.now.unix)).element() else { return };
        let mentions = ElementBuilder::new("mentions", NS).child(forwarded.root()).build();
        let speaker = said.from().and_then(Jid::resource).and_then(|nick| self.occupants().get(nick));
        let client = speaker.and_then(|it| Some(it.shown()?.jid.clone()));
        let author = client.as_ref().filter(|_| self.config().is_non_anonymous);
        let mut left_out = 0;
        for person in mentioned {
            let Some(target) = self.hosts().entity_of(&person.to_jid()) else { continue };
            // If too much waits already, for example because a server is down, he finds the message in the archive.
            if self.mail().is_full(&self.hosts().limits, &target) {
                left_out += 1;
                continue;
            }
            let mut told =
                Stanza::message(MessageType::Normal).with_from(self.jid()).with_to(person.to_jid());
            told.push(&mentions);
            if let Some(author) = author {
                protocol::rooms::name_author(&mut told, author, self.hosts());
            }
            self.post([(target, told)]);
        }
        if let Some(client) = client.filter(|_| left_out > 0) {
            self.tell_of_left_out(&client, left_out);
        }
    }

    /// Tells the author of a message that so many people were not notified.
    fn tell_of_left_out(&mut self, author: &FullJid, count: usize) {
        let (messages, bytes) = (self.hosts().limits.outbox_max, self.hosts().limits.outbox_bytes_max);
        let text = format!(
            "{count} of the people whom you mentioned were not notified. \
             The limit of notifications that wait in a room is {messages}, or {bytes} bytes."
        );
        let mut notice = Stanza::message(MessageType::Headline).with_from(self.jid());
        notice.push(&ElementBuilder::new("body", ns::CLIENT).text(&text).build());
        self.send_to(&notice, Some(author));
    }

    /// The person behind this address, if he belongs to the room.
    fn mentioned(&self, address: &Jid) -> Option<BareJid> {
        let person = match address.resource().filter(|_| address.bare() == self.jid().as_str()) {
            Some(nick) => self.affiliations().who_has_reserved(nick)?.clone(),
            None => address.to_bare(),
        };
        let belongs = self.affiliations().get(&person).is_some_and(|it| it.affiliation > Affiliation::None);
        belongs.then_some(person)
    }
}
