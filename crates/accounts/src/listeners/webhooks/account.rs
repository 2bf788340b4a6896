//! Events about the account itself, its messages, its items and its reports.

use super::lost_clients::{POSITIONS_RECORD, RoomPositions};
use crate::user::{AccountFact, AccountListener, AccountView, FilterStage, FilterStep, is_marker};
use serde_json::json;
use stentor_engine::LogId;
use stentor_entity_core::Hosts;
use stentor_entity_core::admin_tasks::reports::UserReport;
use stentor_entity_core::delivery::entry::EntryDirection;
use stentor_entity_core::state::ListenerRecoverFn;
use stentor_entity_core::webhooks::{EventDraft, EventText, WebhookEventKind, message_data, refusal_data};
use stentor_xmpp::{Jid, MessageType, Stanza, is_guest};

/// The source of an account's events.
#[derive(Default)]
pub(crate) struct AccountWebhooks {
    pub(super) positions: RoomPositions,
}

pub(super) type AccountWebhooksView<'a> = AccountView<'a, AccountWebhooks>;

impl AccountListener for AccountWebhooks {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(POSITIONS_RECORD, |listener, record| listener.positions = RoomPositions::recover(record))];

    #[inline]
    fn on_fact(account: &mut AccountWebhooksView<'_>, fact: AccountFact<'_>) {
        if account.hosts().webhooks.is_empty() {
            return;
        }
        match fact {
            AccountFact::Created => account.emit_account_event(WebhookEventKind::AccountCreated),
            AccountFact::StatusChanged { is_disabled: true } => {
                account.emit_account_event(WebhookEventKind::AccountDisabled)
            }
            AccountFact::StatusChanged { is_disabled: false } => {
                account.emit_account_event(WebhookEventKind::AccountEnabled)
            }
            AccountFact::Removed => account.emit_account_event(WebhookEventKind::AccountRemoved),
            AccountFact::Sent { message, id: Some(id), is_archived } => {
                account.emit_message_event(WebhookEventKind::MessageSent, message, is_archived.then_some(id));
            }
            AccountFact::Stored(_, entry) if entry.stanza.is_error() => {
                account.emit_refused_event(&entry.stanza)
            }
            // A room sends a private message once for each client.
            AccountFact::Stored(id, entry) if entry.duplicate_of.is_none() => {
                let kind = if matches!(entry.direction, EntryDirection::ToSelf(..)) {
                    WebhookEventKind::MessageSent
                } else {
                    WebhookEventKind::MessageReceived
                };
                account.emit_message_event(kind, &entry.stanza, entry.is_archived.then_some(id));
            }
            AccountFact::Missed(message, archived) => account.emit_offline_event(message, archived),
            AccountFact::ItemPublished { node, id, xml }
                if account.has_webhook(WebhookEventKind::PepPublished) =>
            {
                let data = json!({ "account": account.jid().as_str(), "node": node, "item_id": id });
                account.emit_event(
                    EventDraft::new(WebhookEventKind::PepPublished, data)
                        .with_text(EventText::Field("xml", xml)),
                );
            }
            AccountFact::Reported(report @ UserReport { reporter, reported, reason, comment, .. }) => {
                // Operations name a report together with the host that keeps it.
                let full_id = format!("{}@{}", report.id(), account.jid().domain());
                let data = json!({
                    "account": reporter,
                    "reported": reported,
                    "reason": reason,
                    "report_id": report.id(),
                    "full_report_id": full_id,
                });
                account.emit_event(
                    EventDraft::new(WebhookEventKind::ReportCreated, data)
                        .with_text(EventText::Field("comment", comment)),
                );
            }
            AccountFact::SubscriptionChanged(change) => account.emit_subscription_events(change),
            AccountFact::BlocklistChanged { addresses, is_blocked } => {
                account.emit_block_events(addresses, is_blocked)
            }
            AccountFact::EventEnd { is_reattaching: false } => {
                account.request_missed_messages();
                account.drop_ended_positions();
            }
            AccountFact::SurvivorsKnown => account.request_missed_messages(),
            AccountFact::Retiring => account.store_positions(),
            AccountFact::MissedInRoom(message) => account.emit_room_missed_event(message),
            _ if !account.watches_occupants() => {}
            AccountFact::DeliveredTransient(message) => {
                account.emit_missed_in_room(message);
                account.track_room_message(message);
            }
            AccountFact::Undeliverable { message, room } => {
                // The error for this message can end the room.
                account.request_missed_messages();
                account.emit_for_lost_client(message, room);
            }
            AccountFact::OccupantSessionEnded | AccountFact::ClientEnded(_) => account.on_session_ended(),
            AccountFact::ClientDetached { client, is_closed: false } => account.emit_unacked_in_rooms(client),
            _ => {}
        }
    }

    #[inline]
    fn filter_incoming(
        account: &mut AccountWebhooksView<'_>,
        stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        FilterStep::consumed_if(stage == FilterStage::First && account.handle_missed_messages(stanza))
    }

    fn on_timer(account: &mut AccountWebhooksView<'_>, _: u64) {
        account.store_positions();
    }

    fn watches_absence(hosts: &Hosts, domain: &str) -> bool {
        hosts.has_webhook(WebhookEventKind::MessageOffline, domain)
    }
}

impl AccountWebhooksView<'_> {
    /// True if a webhook gets events of this kind from the account.
    pub(super) fn has_webhook(&self, kind: WebhookEventKind) -> bool {
        self.hosts().has_webhook(kind, self.jid().domain())
    }

    /// Emits the event for a created, disabled, enabled or removed account. A guest lasts for one login, and has none.
    pub(crate) fn emit_account_event(&mut self, kind: WebhookEventKind) {
        if self.has_webhook(kind) && !is_guest(self.jid()) {
            let data = json!({ "account": self.jid().as_str() });
            self.emit_event(EventDraft::new(kind, data));
        }
    }

    /// The account has stored a message. `archived` is its entry in the archive. Errors, receipts and read markers
    /// have no event, and messages in rooms have the room's.
    pub(crate) fn emit_message_event(
        &mut self,
        kind: WebhookEventKind,
        message: &Stanza,
        archived: Option<LogId>,
    ) {
        self.emit_message_event_unless(None, kind, message, archived);
    }

    /// Emits the event about a stored message, except to the subscribers of the kind `covered_by`.
    pub(super) fn emit_message_event_unless(
        &mut self,
        covered_by: Option<WebhookEventKind>,
        kind: WebhookEventKind,
        message: &Stanza,
        archived: Option<LogId>,
    ) {
        let is_chat = matches!(message.message_type(), MessageType::Chat | MessageType::Normal);
        if !self.has_webhook(kind) || !is_chat || is_marker(message) {
            return;
        }
        let more = json!({ "account": self.jid().as_str(), "to": message.to().map(Jid::as_str) });
        let data = message_data(message, archived.map(|id| self.ids().encode(id)).as_deref(), more);
        self.emit_event(EventDraft {
            covered_by,
            ..EventDraft::new(kind, data).with_text(EventText::Message(message))
        });
    }

    /// Emits the event for an error that the account has stored. The error for a client's message has that client's
    /// address, and no event.
    fn emit_refused_event(&mut self, reply: &Stanza) {
        if self.has_webhook(WebhookEventKind::MessageRefused)
            && reply.to().is_some_and(Jid::is_bare)
            && let Some(error) = reply.error()
            && let Some(data) = refusal_data(reply, &error)
        {
            let text = error.text.as_deref().map(|text| EventText::Field("reason", text));
            self.emit_event(EventDraft { text, ..EventDraft::new(WebhookEventKind::MessageRefused, data) });
        }
    }
}
