//! XEP-0452 MUC Mention Notifications, version 0.2.2. If a message mentions (XEP-0372) a person who belongs to the
//! room but is not there, the room forwards the message by reliable delivery. The mention contains the person's bare
//! JID, or the room's address with the person's reserved nickname.

use crate::protocol;
use crate::room::{RoomAffiliation, RoomFact, RoomListener, RoomView};
use crate::stanza::xep_0297_forwarding::ForwardedMessage;
use std::collections::BTreeSet;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, FullJid, Jid, MessageType, Stanza, ns};

const NS: &str = "urn:xmpp:mmn:0";
const REFERENCES: &str = "urn:xmpp:reference:0";

/// Notifies the people whom messages mention.
#[derive(Default)]
pub(crate) struct MentionListener;

impl RoomListener for MentionListener {
    fn on_fact(room: &mut RoomView<'_, Self>, fact: RoomFact<'_>) {
        if let RoomFact::MessageHandled(message) = fact {
            room.notify_mentioned(message);
        }
    }
}

impl RoomView<'_, MentionListener> {
    /// Notifies the people whom a message mentions. `message` is the message as occupants get it.
    pub(super) fn notify_mentioned(&mut self, message: &Stanza) {
        if !self.config().forwards_mentions || !message.has_child("reference", REFERENCES) {
            return;
        }
        let references = message.children().filter(|child| child.is("reference", REFERENCES));
        let mentioned = references.filter_map(|child| {
            let reference = message.element(child);
            if reference.attribute("type") != Some("mention") {
                return None;
            }
            let uri = reference.attribute("uri")?;
            self.mentioned(&Jid::parse(uri.strip_prefix("xmpp:")?).ok()?)
        });
        let mentioned: BTreeSet<BareJid> =
            mentioned.filter(|user| self.occupants().clients().of_user(user).next().is_none()).collect();
        let Some(forwarded) = ForwardedMessage::new(message, Some(self.now.unix)).element() else { return };
        let mentions = ElementBuilder::new("mentions", NS).child(forwarded.root()).build();
        let speaker = message.from().and_then(Jid::resource).and_then(|nick| self.occupants().get(nick));
        let client = speaker.and_then(|occupant| Some(occupant.primary_client()?.jid.clone()));
        let author = if self.config().is_non_anonymous { client.as_ref() } else { None };
        let mut left_out = 0;
        for user in mentioned {
            let Some(target) = self.hosts().entity_of(&user.to_jid()) else { continue };
            // If the outbox is full, for example because a server is down, the person finds the message in the archive.
            if self.delivery().is_full(&self.hosts().limits, &target) {
                left_out += 1;
                continue;
            }
            let mut notification =
                Stanza::message(MessageType::Normal).with_from(self.jid()).with_to(user.to_jid());
            notification.push(&mentions);
            if let Some(author) = author {
                protocol::rooms::add_author(&mut notification, author, self.hosts());
            }
            self.post([(target, notification)]);
        }
        if left_out > 0
            && let Some(client) = client
        {
            self.report_skipped_mentions(&client, left_out);
        }
    }

    /// Notifies the author of a message that `count` people were not notified.
    fn report_skipped_mentions(&mut self, author: &FullJid, count: usize) {
        let messages = self.hosts().limits.outbox_max;
        let bytes = self.hosts().limits.outbox_bytes_max;
        let text = format!(
            "{count} of the people whom you mentioned were not notified. \
             The limit of notifications that wait in a room is {messages}, or {bytes} bytes."
        );
        let mut notice = Stanza::message(MessageType::Headline).with_from(self.jid());
        notice.push(&ElementBuilder::new("body", ns::CLIENT).text(&text).build());
        self.send_to(&notice, Some(author));
    }

    /// The person behind this address, if they belong to the room.
    fn mentioned(&self, address: &Jid) -> Option<BareJid> {
        let user = match address.resource() {
            Some(nick) if address.bare() == self.jid().as_str() => {
                self.affiliations().nick_owner(nick)?.clone()
            }
            _ => address.to_bare(),
        };
        let belongs =
            self.affiliations().get(&user).is_some_and(|entry| entry.affiliation > RoomAffiliation::None);
        belongs.then_some(user)
    }
}
