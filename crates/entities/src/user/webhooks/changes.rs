//! Events about the account itself, its messages, its items and its reports.

use crate::chores::reports::Report;
use crate::mail::entry::{Entry, Way};
use crate::user::User;
use crate::user::messages::is_marker;
use crate::webhooks::{Change, Kind, Text, message_data};
use serde_json::json;
use stentor_engine::{Effects, LogId, Now};
use stentor_xmpp::{Jid, MessageType, Stanza, is_guest};

impl User {
    /// True if a webhook gets events of this kind from the account.
    pub(super) fn has_webhook(&self, kind: Kind) -> bool {
        self.hosts.has_webhook(kind, self.jid.domain())
    }

    /// The account was created, disabled, enabled or removed. A guest lasts for one login, and has no such events.
    pub(crate) fn announce_account(&mut self, now: Now, kind: Kind, effects: &mut Effects) {
        if self.has_webhook(kind) && !is_guest(&self.jid) {
            let data = json!({ "account": self.jid.as_str() });
            self.mail.announce(now, &self.hosts, Change::new(kind, data), effects);
        }
    }

    /// The inbox has stored an entry with this id.
    pub(crate) fn announce_stored(&mut self, now: Now, id: LogId, entry: &Entry, effects: &mut Effects) {
        // A room sends a private message once for each client.
        if entry.same.is_none() {
            let kind =
                if matches!(entry.way, Way::Own(..)) { Kind::MessageSent } else { Kind::MessageReceived };
            self.announce_message(now, kind, &entry.stanza, Some(id).filter(|_| entry.is_archived), effects);
        }
    }

    /// The account has stored a message. `archived` is its entry in the archive. Errors, receipts and read markers
    /// have no event, and messages in rooms have the room's.
    pub(crate) fn announce_message(
        &mut self,
        now: Now,
        kind: Kind,
        message: &Stanza,
        archived: Option<LogId>,
        effects: &mut Effects,
    ) {
        let is_chat = matches!(message.message_type(), MessageType::Chat | MessageType::Normal);
        if !self.has_webhook(kind) || !is_chat || is_marker(message) {
            return;
        }
        let more = json!({ "account": self.jid.as_str(), "to": message.to().map(Jid::as_str) });
        let data = message_data(message, archived.map(|id| self.ids.text(id)).as_deref(), more);
        self.mail.announce(now, &self.hosts, Change::new(kind, data).with(Text::Message(message)), effects);
    }

    /// A personal node has stored an item.
    pub(crate) fn announce_item(&mut self, now: Now, node: &str, id: &str, xml: &str, effects: &mut Effects) {
        if self.has_webhook(Kind::PepPublished) {
            let data = json!({ "account": self.jid.as_str(), "node": node, "item_id": id });
            let change = Change::new(Kind::PepPublished, data).with(Text::Field("xml", xml));
            self.mail.announce(now, &self.hosts, change, effects);
        }
    }

    /// The user has reported an address.
    pub(crate) fn announce_report(&mut self, now: Now, report: &Report, effects: &mut Effects) {
        let Report { reporter, reported, reason, comment, .. } = report;
        let data =
            json!({ "account": reporter, "reported": reported, "reason": reason, "report_id": report.id() });
        let change = Change::new(Kind::ReportCreated, data).with(Text::Field("comment", comment));
        self.mail.announce(now, &self.hosts, change, effects);
    }
}
