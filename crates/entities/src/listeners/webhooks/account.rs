//! Events about the account itself, its messages, its items and its reports.

use crate::Hosts;
use crate::chores::reports::Report;
use crate::mail::entry::Way;
use crate::user::{Account, Fact, Listener, is_marker};
use crate::webhooks::{Change, Kind, Text, message_data};
use serde_json::json;
use stentor_engine::LogId;
use stentor_xmpp::{Jid, MessageType, Stanza, is_guest};

/// The source of an account's events.
#[derive(Default)]
pub(crate) struct OfAccount;

pub(super) type Source<'a> = Account<'a, OfAccount>;

impl Listener for OfAccount {
    #[inline]
    fn hear(account: &mut Source<'_>, fact: Fact<'_>) {
        if account.hosts().webhooks.is_empty() {
            return;
        }
        match fact {
            Fact::Created => account.announce_account(Kind::AccountCreated),
            Fact::StandingChanged { is_disabled: true } => account.announce_account(Kind::AccountDisabled),
            Fact::StandingChanged { is_disabled: false } => account.announce_account(Kind::AccountEnabled),
            Fact::Removed => account.announce_account(Kind::AccountRemoved),
            Fact::Sent { message, id: Some(id), is_archived } => {
                account.announce_message(Kind::MessageSent, message, is_archived.then_some(id));
            }
            // A room sends a private message once for each client.
            Fact::Stored(id, entry) if entry.same.is_none() => {
                let kind =
                    if matches!(entry.way, Way::Own(..)) { Kind::MessageSent } else { Kind::MessageReceived };
                account.announce_message(kind, &entry.stanza, entry.is_archived.then_some(id));
            }
            // As there is no push, nobody is told to pass a message on to somebody who is locked out.
            Fact::Missed(..) | Fact::Undeliverable { .. } if account.standing().may_act().is_err() => {}
            Fact::Missed(message, archived) => {
                account.announce_message(Kind::MessageOffline, message, archived)
            }
            Fact::ItemPublished { node, id, xml } if account.has_webhook(Kind::PepPublished) => {
                let data = json!({ "account": account.jid().as_str(), "node": node, "item_id": id });
                account.announce(Change::new(Kind::PepPublished, data).with(Text::Field("xml", xml)));
            }
            Fact::Reported(report @ Report { reporter, reported, reason, comment, .. }) => {
                let data = json!({ "account": reporter, "reported": reported, "reason": reason, "report_id": report.id() });
                account
                    .announce(Change::new(Kind::ReportCreated, data).with(Text::Field("comment", comment)));
            }
            _ if !account.has_webhook(Kind::RoomMessageOffline) => {}
            Fact::Passed(message) => account.announce_missed_in_room(message),
            Fact::Undeliverable { message, room } => account.announce_for_lost_client(message, room),
            Fact::ClientDetached { client, is_closed: false } => account.announce_lost_in_rooms(client),
            _ => {}
        }
    }

    fn minds_absence(hosts: &Hosts, domain: &str) -> bool {
        hosts.has_webhook(Kind::MessageOffline, domain)
    }
}

impl Source<'_> {
    /// True if a webhook gets events of this kind from the account.
    pub(super) fn has_webhook(&self, kind: Kind) -> bool {
        self.hosts().has_webhook(kind, self.jid().domain())
    }

    /// The account was created, disabled, enabled or removed. A guest lasts for one login, and has no such events.
    pub(crate) fn announce_account(&mut self, kind: Kind) {
        if self.has_webhook(kind) && !is_guest(self.jid()) {
            let data = json!({ "account": self.jid().as_str() });
            self.announce(Change::new(kind, data));
        }
    }

    /// The account has stored a message. `archived` is its entry in the archive. Errors, receipts and read markers
    /// have no event, and messages in rooms have the room's.
    pub(crate) fn announce_message(&mut self, kind: Kind, message: &Stanza, archived: Option<LogId>) {
        let is_chat = matches!(message.message_type(), MessageType::Chat | MessageType::Normal);
        if !self.has_webhook(kind) || !is_chat || is_marker(message) {
            return;
        }
        let more = json!({ "account": self.jid().as_str(), "to": message.to().map(Jid::as_str) });
        let data = message_data(message, archived.map(|id| self.ids().text(id)).as_deref(), more);
        self.announce(Change::new(kind, data).with(Text::Message(message)));
    }
}
