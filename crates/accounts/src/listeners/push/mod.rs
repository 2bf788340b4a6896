//! Push notifications: the clients that can be woken, and when they are.

mod answered_calls;
mod badge;
mod devices;
mod direct;
mod dormant;
mod lost_rooms;
mod notification;
mod publish;
mod queue;
mod records;
mod reminders;
mod schedule;
mod tags;
mod tigase;
mod tigase_rooms;
mod title;
mod undecided;
mod xep_0357_push;

use crate::user::{
    AccountFact, AccountListener, AccountView, FilterStage, FilterStep, HandlerResponse, HandlerResult,
    IqRequest, IqTarget, ProtocolFeature, WakeableClient, respond_with,
};
use answered_calls::AnsweredCalls;
use records::{PUSH_RECORD, REGISTRATION_PREFIX};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::StoredRecord;
use stentor_entity_core::protocol::push::{PushDeviceMessage, PushResponse};
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::stanza::xep_0359_stanza_ids::add_stanza_id;
use stentor_entity_core::state::ListenerRecoverFn;
use stentor_entity_core::transfer::ImportResult;
use stentor_transfer::TransferRecord;
use stentor_xmpp::{Jid, Stanza, ns};
use undecided::{UNDECIDED_RECORD, UndecidedMessages};
use xep_0357_push::PushRegistration;

/// The timer by which clients have to acknowledge their messages.
const ACK_TIMER: u64 = 0;
/// The timer after which the badges are checked.
const BADGE_TIMER: u64 = 1;
/// This plus the number of a client is the timer that retries its notification.
const RETRY_TIMER_BASE: u64 = 256;

/// The clients of an account that can be woken.
#[derive(Debug, Default)]
pub(crate) struct PushListener {
    clients: Vec<PushRegistration>,
    /// The registrations that wait for their clients' next logins.
    dormant: Vec<PushRegistration>,
    undecided: UndecidedMessages,
    answered_calls: AnsweredCalls,
    /// The number of the last request to a push service.
    last_request: u64,
    /// True if the stored registrations have a pending notification.
    has_stored_pending: bool,
    /// The numbers of the registrations whose own records are stored.
    own_records: BTreeSet<u8>,
    /// The devices that were reported to the host.
    claims: devices::DeviceClaims,
    /// Only at that host: the devices whose messages wait for a lookup.
    lookups: BTreeMap<String, devices::DeviceLookup>,
}

/// An account with its push registrations.
type PushView<'a> = AccountView<'a, PushListener>;

impl AccountListener for PushListener {
    const FEATURES: &[ProtocolFeature] = &[xep_0357_push::FEATURE];
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] = &[
        (PUSH_RECORD, Self::recover),
        (REGISTRATION_PREFIX, Self::recover_registration),
        (UNDECIDED_RECORD, |push, record| push.undecided.recover(record)),
    ];

    #[inline]
    fn on_fact(account: &mut PushView<'_>, fact: AccountFact<'_>) {
        let at = account.now.unix;
        match fact {
            AccountFact::ClientsRemoved(predicate) => account.remove_registrations(predicate),
            AccountFact::ClientsLoggedOut(predicate) => account.log_out_registrations(predicate),
            AccountFact::PresenceSent(client) if account.existing_state().is_some() => {
                account.resume_dormant(client)
            }
            _ if account.existing_state().is_none_or(|push| push.clients.is_empty()) => {}
            AccountFact::Stored(id, entry) => {
                let mut message = entry.stanza.clone();
                add_stanza_id(&mut message, account.jid(), &account.ids().encode(id));
                account.wake_for(entry.at, &message);
            }
            AccountFact::Erased(id) => {
                let id = account.ids().encode(id);
                account.remove_queued_text(&id);
                account.forget_deleted(&id);
            }
            AccountFact::Unread { ticket: badge::BADGE_TICKET, count: Some(count) } => {
                account.lower_badges(count)
            }
            AccountFact::Unread { ticket, count } => {
                if let Ok(request) = ticket.parse() {
                    account.call_with_count(request, count);
                }
            }
            // A read marker, an answer or a deletion. The list of chats counts them only later, or when it is asked.
            AccountFact::Sent { message, .. } => {
                account.answered_calls.record(message);
                account.schedule_badge_check();
            }
            AccountFact::SendRefused(_)
            | AccountFact::Deleted(_)
            | AccountFact::Pruned
            | AccountFact::ItemPublished { node: ns::DISPLAYED, .. }
            | AccountFact::UnreadDecreased => account.schedule_badge_check(),
            AccountFact::ItemPublished { node: ns::BOOKMARKS, id, .. } => account.on_bookmark_published(id),
            AccountFact::Removing { .. } => {
                account.clients.clear();
                account.claim_devices();
            }
            AccountFact::DeliveredTransient(stanza) => account.wake_for(at, stanza),
            AccountFact::PresenceReceived(presence) => {
                account.add_joined_room(presence);
                account.wake_dropped_occupant(presence);
            }
            AccountFact::ClientAwake(name) => {
                account.follow_tag(name);
                account.record_awake(name);
            }
            AccountFact::ClientExpiring(name) => account.remind(at, name),
            AccountFact::ClientEnded(name) => account.cancel_reminder(name),
            AccountFact::IqResponse(None, response) => match PushResponse::from_stanza(response) {
                Some(push_response) => account.on_app_response(at, push_response),
                None => account.on_push_response(at, response),
            },
            AccountFact::ClientDetached { .. } | AccountFact::Retiring => account.store_undecided(),
            AccountFact::EventEnd { is_reattaching: false } => {
                // Each access through the view searches the listeners' states, and most accounts have no push.
                let push: &Self = account;
                if !push.clients.is_empty() || push.undecided.needs_update() {
                    account.update_reminders(at);
                    account.update_undecided();
                }
            }
            _ => {}
        }
    }

    fn handle_iq(
        account: &mut PushView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        match (iq_target, request.payload.namespace()) {
            (IqTarget::OwnAccount, ns::PUSH) => Some(xep_0357_push::handle_request(account, request)),
            (IqTarget::Operator, ns::PUSH) => {
                Some(Ok(HandlerResponse::Payload(account.report(account.clients()))))
            }
            (IqTarget::Operator, PushResponse::NAMESPACE) => Some(match request.decode() {
                Ok(registration) => xep_0357_push::register_for_operator(account, registration),
                Err(_) => respond_with(&account.all_registered()),
            }),
            _ => None,
        }
    }

    #[inline]
    fn filter_incoming(account: &mut PushView<'_>, filter_stage: FilterStage, stanza: &Stanza) -> FilterStep {
        if filter_stage == FilterStage::Last {
            return account.wake_absent_member(stanza);
        }
        let child =
            (filter_stage == FilterStage::First).then(|| stanza.child_in(PushResponse::NAMESPACE)).flatten();
        let device_message =
            child.and_then(|(_, child)| PushDeviceMessage::decode(Some(&stanza.element(child))));
        device_message.zip(stanza.from()).map_or(FilterStep::Continue, |(device_message, from)| {
            account.handle_device_message(device_message, from.to_bare())
        })
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.lookups.values().any(|lookup| lookup.blocks(sender))
    }

    fn on_timer(account: &mut PushView<'_>, timer: u64) {
        match timer.checked_sub(RETRY_TIMER_BASE) {
            Some(number) => account.retry_push(account.now.unix, number as u8),
            None if timer == BADGE_TIMER => account.on_badge_timer(),
            None => account.on_ack_timeout(),
        }
    }

    fn import(
        account: &mut PushView<'_>,
        record: &TransferRecord,
        _: &mut Vec<String>,
    ) -> Option<ImportResult> {
        matches!(record, TransferRecord::Push { .. }).then(|| account.import_push(record))
    }

    fn export(record: &StoredRecord) -> Vec<TransferRecord> {
        records::exported(record)
    }

    fn wakeable(&self) -> Vec<WakeableClient<'_>> {
        let described = self.clients.iter().map(|client| WakeableClient {
            client: &client.resource,
            tag: client.tag_link.as_ref().map(|link| &*link.tag),
            first_client: client.first_resource(),
            service: &client.service,
            since: client.since,
            is_disabled: client.is_off,
            woken_at: client.woken,
            last_error: client.answer.as_ref().and_then(|(_, error)| error.as_deref()),
        });
        described.collect()
    }

    fn is_idle(&self) -> bool {
        self.clients.iter().all(|client| client.pending.is_none()) && self.undecided.is_idle()
    }
}
